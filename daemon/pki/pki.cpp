// Creates and verifies keys, signing requests and certificates, through OpenSSL 3's EVP interface.
//
// Every object is owned by a unique_ptr from creation. OpenSSL keeps errors in a per-thread queue.
// `openssl_error` drains it, so an old failure is never reported as a new one.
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
#include <ctime>
#include <memory>
#include <set>
#include <vector>

#include "core/base/base64.hpp"
#include "core/base/text.hpp"
#include "core/rules/https_label.hpp"

namespace skep::pki {
namespace {

template <auto Free>
struct Freed {
  template <class T>
  void operator()(T* object) const {
    Free(object);
  }
};
void free_bio(BIO* bio) {
  BIO_free_all(bio);
}
// Frees an OpenSSL list of certificates, but not the certificates: the list doesn't own them.
void free_stack(STACK_OF(X509) * stack) {
  sk_X509_free(stack);
}
using Bio = std::unique_ptr<BIO, Freed<free_bio>>;
using Key = std::unique_ptr<EVP_PKEY, Freed<EVP_PKEY_free>>;
using Certificate = std::unique_ptr<X509, Freed<X509_free>>;
using Request = std::unique_ptr<X509_REQ, Freed<X509_REQ_free>>;
using Number = std::unique_ptr<BIGNUM, Freed<BN_free>>;
using Extension = std::unique_ptr<X509_EXTENSION, Freed<X509_EXTENSION_free>>;

constexpr std::string_view kRootName = "skep-ca";
constexpr std::string_view kWorkerUnit = "skep-worker";
constexpr std::string_view kManagerUnit = "skep-manager";
constexpr std::string_view kAuthorityUnit = "skep-authority";
// The latest supported time, in the year 2255. WallTime ends in 2262.
constexpr int64_t kSecondsMax = 9'000'000'000;
constexpr identity::CertificateLife kAlways{{0}, {kSecondsMax * 1'000'000'000}};
using identity::kBackdate;
constexpr std::chrono::hours kGivenRootLifeMin{24 * 365};
constexpr int kRsaBitsMin = 2048;
constexpr size_t kCertificatesMax = 8;  // in one text
constexpr size_t kSerialBytes = 16;
constexpr size_t kPemBytesMax = 256 * 1024;
constexpr size_t kSitePemBytesMax = 16 * 1024;
constexpr int kSiteSecurityBitsMin = 112;  // of the level that OpenSSL has in the proxy
constexpr std::chrono::days kSiteLifetime{90};

tl::unexpected<Error> openssl_error(std::string_view doing) {
  std::string message = "can't " + std::string(doing);
  const unsigned long code = ERR_get_error();
  if (code != 0) {
    char text[256];
    ERR_error_string_n(code, text, sizeof text);
    message += ": ";
    message += text;
  }
  ERR_clear_error();
  return fail(ErrorKind::internal, std::move(message));
}

Error as_invalid(Error error) {
  error.kind = ErrorKind::invalid;
  return error;
}

std::string text_of(BIO* bio) {
  char* data = nullptr;
  const long size = BIO_get_mem_data(bio, &data);
  return size > 0 ? std::string(data, static_cast<size_t>(size)) : std::string();
}

// A passphrase callback for OpenSSL that always fails, so that OpenSSL never prompts for one.
int no_passphrase(char*, int, int, void*) {
  return -1;
}

template <class T, auto Read, class Owner>
Result<Owner> read_pem(std::string_view pem, std::string_view what) {
  if (pem.size() > kPemBytesMax) {
    return fail(ErrorKind::too_large, "the " + std::string(what) + " is over 256 KiB");
  }
  Bio bio(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
  if (!bio) return openssl_error("hold a PEM text");
  Owner object(Read(bio.get(), nullptr, no_passphrase, nullptr));
  if (!object) {
    return fail(as_invalid(openssl_error("read the " + std::string(what)).value()));
  }
  return object;
}

Result<Certificate> read_certificate(std::string_view pem) {
  return read_pem<X509, PEM_read_bio_X509, Certificate>(pem, "certificate");
}
// Reads all certificates in the text. There must be at least one.
Result<std::vector<Certificate>> read_certificates(std::string_view pem) {
  std::vector<Certificate> all;
  if (pem.size() > kPemBytesMax) return fail(ErrorKind::too_large, "certificates of over 256 KiB");
  Bio bio(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
  if (!bio) return openssl_error("hold a PEM text");
  while (all.size() <= kCertificatesMax) {
    Certificate next(PEM_read_bio_X509(bio.get(), nullptr, no_passphrase, nullptr));
    if (!next) break;
    all.push_back(std::move(next));
  }
  if (all.size() > kCertificatesMax) {
    return fail(ErrorKind::too_large, "more than 8 certificates in one text");
  }
  // OpenSSL reports the error "no start line" when the text has no more certificates. Any other
  // error means that a certificate is corrupt.
  const unsigned long code = ERR_peek_last_error();
  if (!all.empty() && ERR_GET_LIB(code) == ERR_LIB_PEM &&
      ERR_GET_REASON(code) == PEM_R_NO_START_LINE) {
    ERR_clear_error();
    return all;
  }
  return fail(as_invalid(openssl_error("read the certificates").value()));
}
Result<Key> read_key(std::string_view pem) {
  return read_pem<EVP_PKEY, PEM_read_bio_PrivateKey, Key>(pem, "private key");
}
Result<Request> read_request(std::string_view pem) {
  return read_pem<X509_REQ, PEM_read_bio_X509_REQ, Request>(pem, "certificate request");
}

Result<std::string> key_text(EVP_PKEY* key) {
  Bio bio(BIO_new(BIO_s_mem()));
  if (!bio ||
      PEM_write_bio_PKCS8PrivateKey(bio.get(), key, nullptr, nullptr, 0, nullptr, nullptr) != 1) {
    return openssl_error("write a private key");
  }
  return text_of(bio.get());
}

Result<std::string> certificate_text(X509* certificate) {
  Bio bio(BIO_new(BIO_s_mem()));
  if (!bio || PEM_write_bio_X509(bio.get(), certificate) != 1) {
    return openssl_error("write a certificate");
  }
  return text_of(bio.get());
}

Result<Key> new_key() {
  Key key(EVP_EC_gen("P-256"));
  if (!key) return openssl_error("make a P-256 key");
  return key;
}

Status add_name(X509_NAME* name, const char* field, std::string_view value) {
  const auto* bytes = reinterpret_cast<const unsigned char*>(value.data());
  const int size = static_cast<int>(value.size());
  if (X509_NAME_add_entry_by_txt(name, field, MBSTRING_UTF8, bytes, size, -1, 0) != 1) {
    return openssl_error("set a subject");
  }
  return {};
}

Status add_extension(X509* certificate, X509* issuer, int nid, const std::string& value) {
  X509V3_CTX context;
  X509V3_set_ctx_nodb(&context);
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  Extension extension(X509V3_EXT_conf_nid(nullptr, &context, nid, value.c_str()));
  if (!extension || X509_add_ext(certificate, extension.get(), -1) != 1) {
    return openssl_error("add a certificate extension");
  }
  return {};
}

Status set_serial(X509* certificate) {
  unsigned char bytes[kSerialBytes];
  if (RAND_bytes(bytes, sizeof bytes) != 1) return openssl_error("draw a serial number");
  bytes[0] = static_cast<unsigned char>((bytes[0] & 0x7f) | 0x40);  // positive, of full length
  Number number(BN_bin2bn(bytes, sizeof bytes, nullptr));
  if (!number || BN_to_ASN1_INTEGER(number.get(), X509_get_serialNumber(certificate)) == nullptr) {
    return openssl_error("set a serial number");
  }
  return {};
}

Status set_validity(X509* certificate, const identity::CertificateLife& life) {
  const auto seconds = [](model::WallTime t) {
    return static_cast<time_t>(t.unix_ns / 1'000'000'000);
  };
  if (ASN1_TIME_set(X509_getm_notBefore(certificate), seconds(life.not_before)) == nullptr ||
      ASN1_TIME_set(X509_getm_notAfter(certificate), seconds(life.not_after)) == nullptr) {
    return openssl_error("set a certificate's life");
  }
  return {};
}

Result<model::WallTime> time_of(const ASN1_TIME* time) {
  std::tm utc{};
  if (ASN1_TIME_to_tm(time, &utc) != 1) return openssl_error("read a certificate's life");
  // Clamp the time so that it fits in 64-bit nanoseconds. A user-supplied root that never expires
  // has the year 9999 (RFC 5280, 4.1.2.5).
  return model::WallTime{std::clamp<int64_t>(timegm(&utc), 0, kSecondsMax) * 1'000'000'000};
}

Result<identity::CertificateLife> life_of(X509* certificate) {
  identity::CertificateLife life;
  SKEP_TRY_ASSIGN(life.not_before, time_of(X509_get0_notBefore(certificate)));
  SKEP_TRY_ASSIGN(life.not_after, time_of(X509_get0_notAfter(certificate)));
  return life;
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

// A certificate for `key` that still lacks its subject and its signature.
Result<Certificate> new_certificate(EVP_PKEY* key, const identity::CertificateLife& life) {
  Certificate certificate(X509_new());
  if (!certificate || X509_set_version(certificate.get(), X509_VERSION_3) != 1 ||
      X509_set_pubkey(certificate.get(), key) != 1) {
    return openssl_error("make a certificate");
  }
  SKEP_TRY(set_serial(certificate.get()));
  SKEP_TRY(set_validity(certificate.get(), life));
  return certificate;
}

// Adds the issuer's name and the extensions that aren't empty, signs, and returns the PEM text.
Result<std::string> sign_certificate(X509* certificate, X509* issuer, EVP_PKEY* issuer_key,
                                     const std::vector<std::pair<int, std::string>>& extensions) {
  if (X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) != 1)
    return openssl_error("set an issuer");
  for (const auto& [nid, value] : extensions) {
    if (!value.empty()) SKEP_TRY(add_extension(certificate, issuer, nid, value));
  }
  if (X509_sign(certificate, issuer_key, EVP_sha256()) == 0)
    return openssl_error("sign a certificate");
  return certificate_text(certificate);
}

// The contents of a leaf certificate, which can't sign other certificates.
struct Leaf {
  std::vector<std::pair<const char*, std::string>> subject;
  std::string usage;              // in OpenSSL's notation
  std::string alternative_names;  // in the same notation; empty: none
  identity::CertificateLife life = kAlways;
};

Result<std::string> sign_leaf(const KeyAndCertificate& root, EVP_PKEY* key, const Leaf& leaf) {
  SKEP_TRY_ASSIGN(Certificate issuer, read_certificate(root.certificate_pem));
  SKEP_TRY_ASSIGN(Key issuer_key, read_key(root.key_pem));
  SKEP_TRY_ASSIGN(const Certificate certificate, new_certificate(key, leaf.life));
  for (const auto& [field, value] : leaf.subject) {
    SKEP_TRY(add_name(X509_get_subject_name(certificate.get()), field, value));
  }
  return sign_certificate(certificate.get(), issuer.get(), issuer_key.get(),
                          {{NID_basic_constraints, "critical,CA:FALSE"},
                           {NID_key_usage, "critical,digitalSignature"},
                           {NID_ext_key_usage, leaf.usage},
                           {NID_subject_key_identifier, "hash"},
                           {NID_authority_key_identifier, "keyid"},
                           {NID_subject_alt_name, leaf.alternative_names}});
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

Status check_signing_key(EVP_PKEY* key) {
  const int kind = EVP_PKEY_get_base_id(key);
  if (kind == EVP_PKEY_EC) return {};
  if (kind == EVP_PKEY_RSA && EVP_PKEY_get_bits(key) >= kRsaBitsMin) return {};
  return fail(ErrorKind::invalid, "SigningCAKey: the key must be EC, or RSA of at least 2048 bits");
}

std::string base64_url(std::string_view bytes) {
  using model::replace_all;
  return replace_all(replace_all(replace_all(model::to_base64(bytes), "+", "-"), "/", "_"), "=",
                     "");
}

// The DNS names and wildcards among the certificate's alternative names, sorted.
std::vector<std::string> hosts_of(X509* certificate) {
  const std::unique_ptr<GENERAL_NAMES, Freed<GENERAL_NAMES_free>> names(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::set<std::string> hosts;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type != GEN_DNS) continue;
    const unsigned char* text = ASN1_STRING_get0_data(name->d.dNSName);
    const std::string host =
        model::lower_case(std::string(text, text + ASN1_STRING_length(name->d.dNSName)));
    if (model::is_domain_name(host.substr(host.starts_with("*.") ? 2 : 0))) hosts.insert(host);
  }
  return {hosts.begin(), hosts.end()};
}

bool is_strong(const Certificate& certificate) {
  int signature_bits = 0;
  X509_get_signature_info(certificate.get(), nullptr, nullptr, &signature_bits, nullptr);
  const bool is_root = (X509_get_extension_flags(certificate.get()) & EXFLAG_SS) != 0;
  return EVP_PKEY_get_security_bits(X509_get0_pubkey(certificate.get())) >= kSiteSecurityBitsMin &&
         (is_root || signature_bits >= kSiteSecurityBitsMin);
}

Result<KeyAndCertificate> make_named_root(std::string_view name) {
  SKEP_TRY_ASSIGN(Key key, new_key());
  SKEP_TRY_ASSIGN(const Certificate root, new_certificate(key.get(), kAlways));
  SKEP_TRY(add_name(X509_get_subject_name(root.get()), "CN", name));
  KeyAndCertificate result;
  SKEP_TRY_ASSIGN(result.key_pem, key_text(key.get()));
  SKEP_TRY_ASSIGN(result.certificate_pem,
                  sign_certificate(root.get(), root.get(), key.get(),
                                   {{NID_basic_constraints, "critical,CA:TRUE,pathlen:1"},
                                    {NID_key_usage, "critical,keyCertSign,cRLSign"},
                                    {NID_subject_key_identifier, "hash"}}));
  return result;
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

Result<model::HttpsKeys> make_https_keys() {
  SKEP_TRY_ASSIGN(const Key key, new_key());
  std::string point(65, 0), digest(32, 0);  // a point is the byte 4, then x and y
  const auto bytes = [](std::string& text) {
    return reinterpret_cast<unsigned char*>(text.data());
  };
  size_t size = 0;
  if (EVP_PKEY_get_octet_string_param(key.get(), "encoded-pub-key", bytes(point), point.size(),
                                      &size) != 1)
    return openssl_error("read a public key");
  const std::string jwk = R"({"crv":"P-256","kty":"EC","x":")" + base64_url(point.substr(1, 32)) +
                          R"(","y":")" + base64_url(point.substr(33)) + R"("})";
  if (EVP_Digest(jwk.data(), jwk.size(), bytes(digest), nullptr, EVP_sha256(), nullptr) != 1)
    return openssl_error("digest a public key");
  // The suffix tells the roots of two clusters apart in a browser's list.
  SKEP_TRY_ASSIGN(const auto root,
                  make_named_root("skep private CA " + model::to_hex(digest.data(), 4)));
  SKEP_TRY_ASSIGN(const std::string key_pem, key_text(key.get()));
  return model::HttpsKeys{key_pem, base64_url(digest), root.certificate_pem, root.key_pem};
}

Result<std::string> sign_site(const model::HttpsKeys& keys, const std::string& host,
                              model::WallTime now) {
  const Leaf leaf{{{"OU", "skep-https"}},
                  "serverAuth",
                  "DNS:" + host,
                  {now + (-kBackdate), now + kSiteLifetime}};
  const KeyAndCertificate root{keys.root_key_pem, keys.root_pem};
  SKEP_TRY_ASSIGN(const Key key, new_key());
  SKEP_TRY_ASSIGN(const std::string certificate_pem, sign_leaf(root, key.get(), leaf));
  SKEP_TRY_ASSIGN(const std::string key_pem, key_text(key.get()));
  return certificate_pem + key_pem;
}

Result<model::HttpsChange> read_site(std::string_view pem, std::string issuer) {
  const Result<std::vector<Certificate>> chain = read_certificates(pem);
  const Result<Key> key = read_key(pem);
  if (!chain || !key)
    return fail(ErrorKind::invalid,
                "a site needs a certificate and its key, in PEM format and without a passphrase");
  X509* leaf = chain->front().get();
  const bool matches = X509_check_private_key(leaf, key->get()) == 1;
  const bool strong = check_signing_key(key->get()) && std::ranges::all_of(*chain, is_strong);
  SKEP_TRY_ASSIGN(const identity::CertificateLife life, life_of(leaf));
  model::HttpsChange site{.kind = model::HttpsChange::Kind::store,
                          .hosts = hosts_of(leaf),
                          .issuer = std::move(issuer),
                          .not_before = life.not_before,
                          .not_after = life.not_after};
  ERR_clear_error();
  if (!matches) return fail(ErrorKind::invalid, "the key doesn't belong to the first certificate");
  if (!strong)
    return fail(
        ErrorKind::invalid,
        "the chain is too weak: it needs EC or RSA keys, RSA of at least 2048 bits, and no SHA-1");
  SKEP_TRY_ASSIGN(site.pem, only_certificates(pem));
  SKEP_TRY_ASSIGN(const std::string key_pem, key_text(key->get()));
  site.pem += key_pem;
  if (site.pem.size() > kSitePemBytesMax)
    return fail(ErrorKind::too_large, "the chain and the key are over 16 KiB");
  return site;
}

Result<std::string> only_certificates(std::string_view pem) {
  SKEP_TRY_ASSIGN(const std::vector<Certificate> all, read_certificates(pem));
  std::string text;
  for (const Certificate& one : all) {
    SKEP_TRY_ASSIGN(const std::string next, certificate_text(one.get()));
    text += next;
  }
  return text;
}

Result<KeyAndCertificate> check_given_root(std::string_view certificate_pem,
                                           std::string_view key_pem, model::WallTime now) {
  Result<std::string> text = single_certificate(certificate_pem);
  if (!text) return fail(text.error().within("SigningCACert"));
  SKEP_TRY_ASSIGN(Certificate root, read_certificate(*text));
  Result<Key> key = read_key(key_pem);
  if (!key) return fail(ErrorKind::invalid, "SigningCAKey: it is not a private key in PEM format");
  SKEP_TRY(check_signing_key(key->get()));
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
