// Creates and verifies the cluster's keys, signing requests and certificates, on top of x509.hpp.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/pki/pki.hpp"

#include <arpa/inet.h>
#include <openssl/bio.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <memory>
#include <vector>

#include "core/base/text.hpp"
#include "daemon/pki/x509.hpp"

namespace skep::pki {
namespace {

constexpr std::string_view kRootName = "skep-ca";
constexpr std::string_view kWorkerUnit = "skep-worker";
constexpr std::string_view kManagerUnit = "skep-manager";
constexpr std::string_view kAuthorityUnit = "skep-authority";
using identity::kBackdate;
constexpr std::chrono::hours kGivenRootLifeMin{24 * 365};

// Frees an OpenSSL list of certificates, but not the certificates: the list doesn't own them.
void free_stack(STACK_OF(X509) * stack) {
  sk_X509_free(stack);
}

Result<std::string> key_digest_of(X509* certificate) {
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned int size = 0;
  if (X509_pubkey_digest(certificate, EVP_sha256(), digest, &size) != 1)
    return openssl_error("digest a public key");
  return std::string(digest, digest + size);
}

Result<std::string> name_field(X509* certificate, int nid, std::string_view what) {
  const X509_NAME* subject = X509_get_subject_name(certificate);
  const int index = X509_NAME_get_index_by_NID(subject, nid, -1);
  if (index < 0 || X509_NAME_get_index_by_NID(subject, nid, index) >= 0) {
    return fail(ErrorKind::invalid,
                "the certificate does not have exactly one " + std::string(what));
  }
  const ASN1_STRING* value = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index));
  const auto* data = reinterpret_cast<const char*>(ASN1_STRING_get0_data(value));
  return std::string(data, static_cast<size_t>(ASN1_STRING_length(value)));
}

std::string_view unit_of(model::NodeRole role) {
  return role == model::NodeRole::manager ? kManagerUnit : kWorkerUnit;
}

// Checks a certificate request. Only some key types are accepted, so that we never certify a weak
// key or spend minutes verifying a signature.
Status check_request(X509_REQ* request) {
  EVP_PKEY* key = X509_REQ_get0_pubkey(request);
  char group[64] = {};
  size_t length = 0;
  const bool curve = key != nullptr && EVP_PKEY_get_base_id(key) == EVP_PKEY_EC &&
                     EVP_PKEY_get_group_name(key, group, sizeof group, &length) == 1 &&
                     std::string_view(group, length) == "prime256v1";
  ERR_clear_error();
  if (!curve) return fail(ErrorKind::invalid, "the key of a certificate request must be P-256");
  if (X509_REQ_verify(request, key) != 1) {
    ERR_clear_error();
    return fail(ErrorKind::invalid, "the certificate request isn't signed by its own key");
  }
  return {};
}

Result<model::Issuer> issuer_of(X509* root) {
  unsigned char* subject = nullptr;
  const int subject_size = i2d_X509_NAME(X509_get_subject_name(root), &subject);
  if (subject_size <= 0) return openssl_error("encode the issuer's subject");
  model::Issuer issuer;
  issuer.subject_der.assign(reinterpret_cast<char*>(subject), static_cast<size_t>(subject_size));
  OPENSSL_free(subject);
  unsigned char* key = nullptr;
  const int key_size = i2d_PUBKEY(X509_get0_pubkey(root), &key);
  if (key_size <= 0) return openssl_error("encode the issuer's key");
  issuer.public_key_der.assign(reinterpret_cast<char*>(key), static_cast<size_t>(key_size));
  OPENSSL_free(key);
  return issuer;
}

// Verifies the first certificate in `chain` against `roots`, using the rest of `chain` as
// intermediate CAs. Returns that certificate's issuer.
Result<model::Issuer> verify_chain(const std::vector<Certificate>& roots,
                                   const std::vector<Certificate>& chain) {
  std::unique_ptr<X509_STORE, Freed<X509_STORE_free>> store(X509_STORE_new());
  std::unique_ptr<X509_STORE_CTX, Freed<X509_STORE_CTX_free>> context(X509_STORE_CTX_new());
  std::unique_ptr<STACK_OF(X509), Freed<free_stack>> others(sk_X509_new_null());
  if (!store || !context || !others) return openssl_error("prepare to verify a certificate");
  for (const Certificate& root : roots) {
    if (X509_STORE_add_cert(store.get(), root.get()) != 1) return openssl_error("trust a root");
  }
  for (size_t i = 1; i < chain.size(); ++i) {
    if (sk_X509_push(others.get(), chain[i].get()) <= 0) return openssl_error("hold a chain");
  }
  if (X509_STORE_CTX_init(context.get(), store.get(), chain.front().get(), others.get()) != 1) {
    return openssl_error("prepare to verify a certificate");
  }
  X509_VERIFY_PARAM_set_flags(X509_STORE_CTX_get0_param(context.get()), X509_V_FLAG_NO_CHECK_TIME);
  if (X509_verify_cert(context.get()) != 1) {
    const char* why = X509_verify_cert_error_string(X509_STORE_CTX_get_error(context.get()));
    ERR_clear_error();
    return fail(ErrorKind::invalid, "the node certificate doesn't chain to the cluster's root (" +
                                        std::string(why) + ")");
  }
  const STACK_OF(X509)* verified = X509_STORE_CTX_get0_chain(context.get());
  if (sk_X509_num(verified) < 2) {
    return fail(ErrorKind::invalid, "the node certificate is a root itself");
  }
  return issuer_of(sk_X509_value(verified, 1));
}

// Checks that the certificate is a CA that allows intermediate CAs.
Status check_signs_others(X509* root) {
  if (X509_check_ca(root) != 1 || (X509_get_extension_flags(root) & EXFLAG_BCONS) == 0) {
    return fail(ErrorKind::invalid, "SigningCACert: the certificate is not a CA certificate");
  }
  const uint32_t usage = X509_get_key_usage(root);
  if ((usage & KU_KEY_CERT_SIGN) == 0) {
    return fail(ErrorKind::invalid, "SigningCACert: its key usage doesn't allow signing");
  }
  if (X509_get_pathlen(root) == 0) {
    return fail(ErrorKind::invalid,
                "SigningCACert: its path length is 0, so it could never cross-sign its successor");
  }
  // Without a subject key id, OpenSSL couldn't tell this root from another one of the same name
  // when it builds a certificate chain.
  if (X509_get0_subject_key_id(root) == nullptr) {
    return fail(ErrorKind::invalid, "SigningCACert: it has no subject key identifier");
  }
  return {};
}

}  // namespace

Result<KeyAndCertificate> make_root() {
  return make_named_root(kRootName);
}

Result<KeyAndRequest> make_request() {
  SKEP_TRY_ASSIGN(Key key, new_key());
  Request request(X509_REQ_new());
  if (!request || X509_REQ_set_version(request.get(), X509_REQ_VERSION_1) != 1 ||
      X509_REQ_set_pubkey(request.get(), key.get()) != 1 ||
      X509_REQ_sign(request.get(), key.get(), EVP_sha256()) == 0) {
    return openssl_error("make a certificate request");
  }
  Bio bio(BIO_new(BIO_s_mem()));
  if (!bio || PEM_write_bio_X509_REQ(bio.get(), request.get()) != 1) {
    return openssl_error("write a certificate request");
  }
  KeyAndRequest result;
  SKEP_TRY_ASSIGN(result.key_pem, key_text(key.get()));
  result.csr_pem = text_of(bio.get());
  return result;
}

Result<std::string> sign_request(const KeyAndCertificate& root, std::string_view csr_pem,
                                 const CertificateOrder& order, model::WallTime now) {
  SKEP_TRY_ASSIGN(Request request, read_request(csr_pem));
  SKEP_TRY(check_request(request.get()));
  const std::string unit(order.is_authority ? kAuthorityUnit : unit_of(order.role));
  Leaf leaf;
  leaf.subject = {{"O", order.cluster.str()}, {"OU", unit}, {"CN", order.node.str()}};
  leaf.usage = "serverAuth,clientAuth";
  leaf.alternative_names = "DNS:" + order.node.str() + ",DNS:" + unit;
  const auto lifetime = std::max<model::Nanoseconds>(order.lifetime, kNodeCertificateLifetimeMin);
  if (!order.is_authority)
    leaf.life = {now + (-kBackdate), now + std::min(lifetime, kAlways.not_after - now)};
  return sign_leaf(root, X509_REQ_get0_pubkey(request.get()), leaf);
}

Result<KeyAndCertificate> make_api_certificate(const KeyAndCertificate& root,
                                               const std::string& name,
                                               const std::vector<std::string>& hosts) {
  Leaf leaf;
  leaf.subject = {{"OU", "skep-api"}, {"CN", name}};
  leaf.usage = hosts.empty() ? "clientAuth" : "serverAuth";
  for (const std::string& host : hosts) {
    in6_addr parsed{};
    const bool is_address = inet_pton(AF_INET, host.c_str(), &parsed) == 1 ||
                            inet_pton(AF_INET6, host.c_str(), &parsed) == 1;
    if (!leaf.alternative_names.empty()) leaf.alternative_names += ',';
    leaf.alternative_names += (is_address ? "IP:" : "DNS:") + host;
  }
  SKEP_TRY_ASSIGN(Key key, new_key());
  KeyAndCertificate made;
  SKEP_TRY_ASSIGN(made.key_pem, key_text(key.get()));
  SKEP_TRY_ASSIGN(made.certificate_pem, sign_leaf(root, key.get(), leaf));
  return made;
}

Result<KeyAndCertificate> check_given_root(std::string_view certificate_pem,
                                           std::string_view key_pem, model::WallTime now) {
  Result<std::string> text = single_certificate(certificate_pem);
  if (!text) return fail(text.error().within("SigningCACert"));
  SKEP_TRY_ASSIGN(Certificate root, read_certificate(*text));
  Result<Key> key = read_key(key_pem);
  if (!key) return fail(ErrorKind::invalid, "SigningCAKey: it is not a private key in PEM format");
  if (!is_signing_key(key->get()))
    return fail(ErrorKind::invalid,
                "SigningCAKey: the key must be EC, or RSA of at least 2048 bits");
  SKEP_TRY(check_signs_others(root.get()));
  if (X509_check_private_key(root.get(), key->get()) != 1) {
    ERR_clear_error();
    return fail(ErrorKind::invalid, "SigningCAKey: it doesn't belong to SigningCACert");
  }
  if (X509_self_signed(root.get(), 1) != 1) {
    ERR_clear_error();
    return fail(ErrorKind::invalid, "SigningCACert: it must be a root, signed by itself");
  }
  SKEP_TRY_ASSIGN(const identity::CertificateLife life, life_of(root.get()));
  if (life.not_before > now) {
    return fail(ErrorKind::invalid, "SigningCACert: it is not valid yet");
  }
  if (life.not_after < now + kGivenRootLifeMin) {
    return fail(ErrorKind::invalid, "SigningCACert: it must be valid for at least another year");
  }
  KeyAndCertificate given;
  given.certificate_pem = std::move(*text);
  SKEP_TRY_ASSIGN(given.key_pem, key_text(key->get()));
  return given;
}

Result<std::string> cross_sign(const KeyAndCertificate& by, std::string_view root_pem) {
  SKEP_TRY_ASSIGN(Certificate issuer, read_certificate(by.certificate_pem));
  SKEP_TRY_ASSIGN(Key issuer_key, read_key(by.key_pem));
  SKEP_TRY_ASSIGN(Certificate root, read_certificate(root_pem));
  // Copy the root's key id, however it was computed, because certificates signed by the root use it
  // to identify their issuer.
  const int place = X509_get_ext_by_NID(root.get(), NID_subject_key_identifier, -1);
  if (place < 0) return fail(ErrorKind::invalid, "the root has no subject key identifier");
  SKEP_TRY_ASSIGN(Certificate crossed, new_certificate(X509_get0_pubkey(root.get()), kAlways));
  if (X509_set_subject_name(crossed.get(), X509_get_subject_name(root.get())) != 1 ||
      X509_add_ext(crossed.get(), X509_get_ext(root.get(), place), -1) != 1) {
    return openssl_error("fill a cross-signed certificate");
  }
  return sign_certificate(crossed.get(), issuer.get(), issuer_key.get(),
                          {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                           {NID_key_usage, "critical,keyCertSign,cRLSign"},
                           {NID_authority_key_identifier, "keyid"}});
}

Result<NodeCredentials> make_credentials(const KeyAndCertificate& root,
                                         const CertificateOrder& order, model::WallTime now) {
  SKEP_TRY_ASSIGN(KeyAndRequest request, make_request());
  SKEP_TRY_ASSIGN(std::string certificate, sign_request(root, request.csr_pem, order, now));
  return check_credentials(root.certificate_pem, std::move(certificate),
                           std::move(request.key_pem));
}

Result<NodeCredentials> check_credentials(std::string root_pem, std::string certificate_pem,
                                          std::string key_pem) {
  SKEP_TRY_ASSIGN(std::vector<Certificate> roots, read_certificates(root_pem));
  SKEP_TRY_ASSIGN(std::vector<Certificate> chain, read_certificates(certificate_pem));
  SKEP_TRY_ASSIGN(Key key, read_key(key_pem));
  X509* certificate = chain.front().get();
  if (X509_check_private_key(certificate, key.get()) != 1) {
    ERR_clear_error();
    return fail(ErrorKind::invalid, "the private key doesn't belong to the node certificate");
  }
  NodeCredentials credentials;
  SKEP_TRY_ASSIGN(credentials.issuer, verify_chain(roots, chain));
  SKEP_TRY_ASSIGN(credentials.identity, identity_of(certificate));
  SKEP_TRY_ASSIGN(credentials.life, life_of(certificate));
  SKEP_TRY_ASSIGN(const identity::Digest digest, certificate_digest(certificate_pem));
  for (size_t i = 0; i < sizeof credentials.draw; ++i) {
    credentials.draw = credentials.draw << 8 | digest[i];
  }
  credentials.root_pem = std::move(root_pem);
  credentials.certificate_pem = std::move(certificate_pem);
  credentials.key_pem = std::move(key_pem);
  return credentials;
}

Result<std::string> to_pem(std::string_view name, std::string_view bytes) {
  Bio bio(BIO_new(BIO_s_mem()));
  const auto* data = reinterpret_cast<const unsigned char*>(bytes.data());
  if (!bio || PEM_write_bio(bio.get(), std::string(name).c_str(), "", data,
                            static_cast<long>(bytes.size())) <= 0) {
    return openssl_error("write a PEM text");
  }
  return text_of(bio.get());
}

Result<std::vector<std::string>> from_pem(std::string_view name, std::string_view text) {
  if (text.size() > kPemBytesMax) return fail(ErrorKind::too_large, "a PEM text of over 256 KiB");
  Bio bio(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
  if (!bio) return openssl_error("hold a PEM text");
  std::vector<std::string> all;
  while (!BIO_eof(bio.get())) {
    char* found = nullptr;
    char* header = nullptr;
    unsigned char* data = nullptr;
    long size = 0;
    const int read = PEM_read_bio(bio.get(), &found, &header, &data, &size);
    const bool fits = read == 1 && found == name;
    if (fits) all.emplace_back(reinterpret_cast<const char*>(data), static_cast<size_t>(size));
    OPENSSL_free(found);
    OPENSSL_free(header);
    OPENSSL_free(data);
    if (fits) continue;
    ERR_clear_error();
    return fail(ErrorKind::invalid, "not a PEM text of " + std::string(name));
  }
  if (all.empty()) return fail(ErrorKind::invalid, "no PEM text of " + std::string(name));
  return all;
}

Result<identity::Digest> certificate_digest(std::string_view certificate_pem) {
  SKEP_TRY_ASSIGN(Certificate certificate, read_certificate(certificate_pem));
  identity::Digest digest{};
  unsigned int size = 0;
  if (X509_digest(certificate.get(), EVP_sha256(), digest.data(), &size) != 1 ||
      size != digest.size()) {
    return openssl_error("digest a certificate");
  }
  return digest;
}

Result<PeerIdentity> identity_of(std::string_view certificate_pem) {
  SKEP_TRY_ASSIGN(Certificate certificate, read_certificate(certificate_pem));
  return identity_of(certificate.get());
}

Result<PeerIdentity> identity_of(X509* certificate) {
  SKEP_TRY_ASSIGN(const std::string node, name_field(certificate, NID_commonName, "CN"));
  SKEP_TRY_ASSIGN(const std::string cluster, name_field(certificate, NID_organizationName, "O"));
  SKEP_TRY_ASSIGN(const std::string unit,
                  name_field(certificate, NID_organizationalUnitName, "OU"));
  const std::optional<model::NodeId> node_id = model::NodeId::parse(node);
  const std::optional<model::ClusterId> cluster_id = model::ClusterId::parse(cluster);
  if (!node_id || !cluster_id) {
    return fail(ErrorKind::invalid, "the certificate's CN or O is not an id");
  }
  PeerIdentity who;
  who.node = *node_id;
  who.cluster = *cluster_id;
  who.is_authority = unit == kAuthorityUnit;
  if (unit == kManagerUnit || who.is_authority) {
    who.role = model::NodeRole::manager;
  } else if (unit == kWorkerUnit) {
    who.role = model::NodeRole::worker;
  } else {
    return fail(ErrorKind::invalid, "the certificate's OU is neither skep-worker nor skep-manager");
  }
  SKEP_TRY_ASSIGN(who.expires_at, time_of(X509_get0_notAfter(certificate)));
  SKEP_TRY_ASSIGN(who.key_digest, key_digest_of(certificate));
  return who;
}

Result<model::Issuer> issuer_info(std::string_view root_pem) {
  SKEP_TRY_ASSIGN(Certificate root, read_certificate(root_pem));
  return issuer_of(root.get());
}

Result<std::string> single_certificate(std::string_view pem) {
  SKEP_TRY_ASSIGN(const std::vector<Certificate> all, read_certificates(pem));
  if (all.size() != 1) return fail(ErrorKind::invalid, "more than one certificate");
  return certificate_text(all.front().get());
}

Result<identity::Secret> random_secret() {
  identity::Secret secret{};
  if (RAND_bytes(secret.data(), static_cast<int>(secret.size())) != 1) {
    return openssl_error("draw a secret");
  }
  return secret;
}

}  // namespace skep::pki
