// Tests certificate contents, the signer's checks, and credentials on disk.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/pki/pki.hpp"

#include <openssl/pem.h>
#include <sys/stat.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <fstream>

#include "daemon/pki/pki_store.hpp"
#include "tests/unit/failure_of.hpp"
#include "tests/unit/transport/world.hpp"

using namespace skep;
using namespace skep::transport;
namespace fs = std::filesystem;

namespace {

struct Folder {
  fs::path path = fs::temp_directory_path() / ("skep-pki-" + std::to_string(::getpid()));
  ~Folder() { fs::remove_all(path); }
};

mode_t mode_of(const fs::path& path) {
  struct stat info {};
  REQUIRE(::stat(path.c_str(), &info) == 0);
  return info.st_mode & 0777;
}

}  // namespace

TEST_CASE("a node certificate identifies its holder") {
  World world;
  const pki::NodeCredentials made = world.node(5, model::NodeRole::worker);
  const Result<pki::PeerIdentity> who = pki::identity_of(made.certificate_pem);
  REQUIRE(who);
  CHECK(who->node == model::NodeId{{1, 5}});
  CHECK(who->cluster == world.cluster);
  CHECK(who->role == model::NodeRole::worker);
  const auto left = who->expires_at - wall_now();
  CHECK(left > std::chrono::hours(24 * 90 - 1));
  CHECK(left <= std::chrono::hours(24 * 90));
}

TEST_CASE("credentials of another root or with another key are refused") {
  World world;
  World other;
  const pki::NodeCredentials a = world.node(5, model::NodeRole::worker);
  const pki::NodeCredentials b = world.node(6, model::NodeRole::worker);
  CHECK(pki::check_credentials(a.root_pem, a.certificate_pem, a.key_pem));
  CHECK_FALSE(pki::check_credentials(a.root_pem, a.certificate_pem, b.key_pem));
  CHECK_FALSE(pki::check_credentials(other.root.certificate_pem, a.certificate_pem, a.key_pem));
}

TEST_CASE("an invalid certificate request is not signed") {
  World world;
  const pki::CertificateOrder order{model::NodeId{{1, 5}}, world.cluster};
  const Error error = failure_of(pki::sign_request(world.root, "garbage", order, wall_now()));
  CHECK(error.kind == ErrorKind::invalid);
  // A request whose bytes were changed after it was signed.
  std::string csr = pki::make_request()->csr_pem;
  const size_t middle = csr.size() / 2;
  csr[middle] = csr[middle] == 'A' ? 'B' : 'A';
  CHECK_FALSE(pki::sign_request(world.root, csr, order, wall_now()));
}

TEST_CASE("the issuer's subject and key are DER sequences") {
  World world;
  const Result<model::Issuer> issuer = pki::issuer_info(world.root.certificate_pem);
  REQUIRE(issuer);
  CHECK(issuer->subject_der.substr(0, 1) == "\x30");
  CHECK(issuer->public_key_der.size() == 91);  // SubjectPublicKeyInfo of a P-256 key
}

TEST_CASE("credentials are persisted, readable only by their owner") {
  World world;
  Folder folder;
  CHECK_FALSE(pki::load_credentials(folder.path).value().has_value());
  const pki::NodeCredentials first = world.node(5, model::NodeRole::worker);
  const pki::NodeCredentials second = world.node(5, model::NodeRole::manager);
  REQUIRE(pki::save_credentials(folder.path, first));
  REQUIRE(pki::save_credentials(folder.path, second));
  const pki::NodeCredentials loaded = pki::load_credentials(folder.path).value().value();
  CHECK(loaded.identity == second.identity);
  CHECK(loaded.key_pem == second.key_pem);
  CHECK(mode_of(folder.path) == 0700);
  CHECK(mode_of(folder.path / "node.pem") == 0600);
  REQUIRE(pki::remove_credentials(folder.path));
  CHECK_FALSE(pki::load_credentials(folder.path)->has_value());
}

TEST_CASE("a locked key is stored only in encrypted form, and can be made plain again") {
  World world;
  Folder folder;
  const pki::NodeCredentials manager = world.node(5, model::NodeRole::manager);
  const std::string bytes("\0sealed\n-----", 14);
  REQUIRE(pki::save_credentials(folder.path, manager, {bytes, "the other"}));
  std::ifstream file(folder.path / "node.pem");
  const std::string text{std::istreambuf_iterator<char>(file), {}};
  CHECK(text.find("BEGIN PRIVATE KEY") == std::string::npos);
  CHECK(text.find(manager.key_pem.substr(40, 40)) == std::string::npos);
  CHECK(pki::load_credentials(folder.path).error().kind == ErrorKind::precondition);
  const auto sealed = pki::load_sealed_credentials(folder.path);
  REQUIRE(sealed);
  REQUIRE(*sealed);
  CHECK((*sealed)->sealed_keys == std::vector<std::string>{bytes, "the other"});
  CHECK((*sealed)->identity == manager.identity);
  CHECK(pki::check_credentials((*sealed)->root_pem, (*sealed)->certificate_pem, manager.key_pem));
  REQUIRE(pki::save_credentials(folder.path, manager));
  CHECK_FALSE(pki::load_sealed_credentials(folder.path)->has_value());
  CHECK((*pki::load_credentials(folder.path))->key_pem == manager.key_pem);
  std::ofstream(folder.path / "node.pem")
      << "-----BEGIN SKEP SEALED PRIVATE KEY-----\nnonsense\n" + manager.certificate_pem;
  CHECK_THAT(pki::load_sealed_credentials(folder.path).error().message,
             Catch::Contains("node.pem"));
}

TEST_CASE("a damaged credentials file is an error that names the folder") {
  World world;
  Folder folder;
  REQUIRE(pki::save_credentials(folder.path, world.node(5, model::NodeRole::worker)));
  std::ofstream(folder.path / "root.crt") << "nonsense";
  const Error error = failure_of(pki::load_credentials(folder.path));
  CHECK_THAT(error.message, Catch::Contains(folder.path.string()));
}

namespace {

// Root A, root B, and B cross-signed by A.
struct TwoRoots {
  World a;
  World b;
  std::string crossed = *pki::cross_sign(a.root, b.root.certificate_pem);

  // A certificate issued by B, followed by the cross-signed certificate.
  pki::NodeCredentials of_b(uint64_t id, model::NodeRole role) const {
    pki::NodeCredentials made = b.node(id, role);
    made.certificate_pem += crossed;
    return made;
  }
  std::string both() const { return a.root.certificate_pem + b.root.certificate_pem; }
};

}  // namespace

TEST_CASE("the new root's certificates are accepted by nodes that trust either root or both") {
  TwoRoots two;
  const pki::NodeCredentials made = two.of_b(5, model::NodeRole::worker);
  // The issuer is B, whichever chain verified it.
  const model::Issuer b = *pki::issuer_info(two.b.root.certificate_pem);
  CHECK(b != *pki::issuer_info(two.a.root.certificate_pem));
  for (const auto& roots : {two.a.root.certificate_pem, two.b.root.certificate_pem, two.both()})
    CHECK(pki::check_credentials(roots, made.certificate_pem, made.key_pem).value().issuer == b);
}

TEST_CASE("the old root's certificates are valid while both are trusted, and not after") {
  TwoRoots two;
  const pki::NodeCredentials made = two.a.node(5, model::NodeRole::worker);
  CHECK(pki::check_credentials(two.both(), made.certificate_pem, made.key_pem));
  CHECK_FALSE(
      pki::check_credentials(two.b.root.certificate_pem, made.certificate_pem, made.key_pem));
  // Cross-signing doesn't work in the opposite direction.
  CHECK_FALSE(pki::check_credentials(two.b.root.certificate_pem, made.certificate_pem + two.crossed,
                                     made.key_pem));
}

TEST_CASE(
    "without the cross-signed certificate, the old root doesn't verify the new root's "
    "certificates") {
  TwoRoots two;
  const pki::NodeCredentials made = two.b.node(5, model::NodeRole::worker);
  CHECK_FALSE(
      pki::check_credentials(two.a.root.certificate_pem, made.certificate_pem, made.key_pem));
}

TEST_CASE("a certificate has a validity period and a unique serial number") {
  World world;
  const pki::NodeCredentials one = world.node(5, model::NodeRole::worker);
  const pki::NodeCredentials two = world.node(5, model::NodeRole::worker);
  CHECK(one.life.not_after == one.identity.expires_at);
  const auto behind = wall_now() - one.life.not_before;
  CHECK(behind >= std::chrono::hours(1));
  CHECK(behind < std::chrono::hours(1) + std::chrono::minutes(1));
  CHECK(one.draw != two.draw);
}

TEST_CASE("roots and certificate stay consistent on disk while both change") {
  TwoRoots two;
  Folder folder;
  REQUIRE(pki::save_credentials(folder.path, two.a.node(5, model::NodeRole::worker)));
  const pki::NodeCredentials fresh = two.b.node(5, model::NodeRole::worker);
  // Make replacing node.pem fail. The state before that last step must still be valid.
  fs::create_directory(folder.path / "node.pem.new");
  std::ofstream(folder.path / "node.pem.new" / "in the way") << "x";
  REQUIRE_FALSE(pki::save_credentials(folder.path, fresh));
  const auto between = pki::load_credentials(folder.path);
  REQUIRE(between);
  CHECK((*between)->identity.node == fresh.identity.node);
  fs::remove_all(folder.path / "node.pem.new");
  REQUIRE(pki::save_credentials(folder.path, fresh));
  const auto after = pki::load_credentials(folder.path);
  REQUIRE(after);
  CHECK((*after)->root_pem == two.b.root.certificate_pem);
  CHECK((*after)->certificate_pem == fresh.certificate_pem);
}

TEST_CASE("a valid root from an administrator is accepted") {
  World world;
  const auto given =
      pki::check_given_root(world.root.certificate_pem, world.root.key_pem, wall_now());
  REQUIRE(given);
  CHECK(given->certificate_pem == world.root.certificate_pem);
  // Leading text, as openssl prints it, is ignored.
  const auto chatty = pki::check_given_root("subject=CN = x\n" + world.root.certificate_pem,
                                            world.root.key_pem, wall_now());
  REQUIRE(chatty);
  CHECK(*&chatty->certificate_pem == given->certificate_pem);
}

TEST_CASE("an invalid supplied root is refused with the reason") {
  TwoRoots two;
  const pki::KeyAndCertificate& root = two.a.root;
  const auto why = [](const Result<pki::KeyAndCertificate>& given) {
    return given ? std::string("accepted") : given.error().message;
  };
  CHECK(why(pki::check_given_root(root.certificate_pem, two.b.root.key_pem, wall_now())) ==
        "SigningCAKey: it doesn't belong to SigningCACert");
  CHECK(why(pki::check_given_root(root.certificate_pem, "", wall_now())) ==
        "SigningCAKey: it is not a private key in PEM format");
  CHECK(why(pki::check_given_root(two.both(), root.key_pem, wall_now())) ==
        "SigningCACert: more than one certificate");
  CHECK(why(pki::check_given_root(root.certificate_pem, root.key_pem,
                                  model::WallTime() + std::chrono::years(285))) ==
        "SigningCACert: it must be valid for at least another year");
  CHECK(why(pki::check_given_root(root.certificate_pem, root.key_pem, model::WallTime{-1})) ==
        "SigningCACert: it is not valid yet");
  const pki::NodeCredentials leaf = two.a.node(5, model::NodeRole::worker);
  CHECK(why(pki::check_given_root(leaf.certificate_pem, leaf.key_pem, wall_now())) ==
        "SigningCACert: the certificate is not a CA certificate");
  CHECK(why(pki::check_given_root(two.crossed, two.b.root.key_pem, wall_now())) ==
        "SigningCACert: its path length is 0, so it could never cross-sign its successor");
}

// Regression: both times overflowed, and the certificate had expired when it was issued.
TEST_CASE("a certificate is valid even if its lifetime or its root lasts for centuries") {
  World world;
  pki::CertificateOrder order{model::NodeId{{1, 5}}, world.cluster};
  SECTION("lifetime") {
    order.lifetime = std::chrono::years(280);
  }
  SECTION("root") {
    BIO* pem = BIO_new(BIO_s_mem());
    BIO_puts(pem, (world.root.certificate_pem + world.root.key_pem).c_str());
    X509* root = PEM_read_bio_X509(pem, nullptr, nullptr, nullptr);
    EVP_PKEY* key = PEM_read_bio_PrivateKey(pem, nullptr, nullptr, nullptr);
    CHECK(ASN1_TIME_set_string(X509_getm_notAfter(root), "99991231235959Z") == 1);
    CHECK(X509_sign(root, key, EVP_sha256()) > 0);
    PEM_write_bio_X509(pem, root);
    std::string& text = world.root.certificate_pem;
    text.resize(BIO_ctrl_pending(pem));
    BIO_read(pem, text.data(), static_cast<int>(text.size()));
    EVP_PKEY_free(key);
    X509_free(root);
    BIO_free(pem);
  }
  const Result<pki::NodeCredentials> made = pki::make_credentials(world.root, order, wall_now());
  REQUIRE(made);
  CHECK(made->identity.expires_at > wall_now() + std::chrono::days(89));
}

TEST_CASE("a certificate for the API is no node's, even if the nodes' root signs it") {
  const Result<pki::KeyAndCertificate> root = pki::make_root();
  REQUIRE(root);
  const std::string name = model::NodeId{{1, 5}}.str();
  for (const auto& hosts :
       {std::vector<std::string>(), std::vector<std::string>{"a.example", "192.0.2.1", "::1"}}) {
    const Result<pki::KeyAndCertificate> made = pki::make_api_certificate(*root, name, hosts);
    REQUIRE(made);
    CHECK_FALSE(pki::identity_of(made->certificate_pem));
    CHECK_FALSE(
        pki::check_credentials(root->certificate_pem, made->certificate_pem, made->key_pem));
  }
}
