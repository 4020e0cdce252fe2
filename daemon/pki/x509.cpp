// Wraps OpenSSL's EVP and X509 calls. Every object is owned by a unique_ptr from its creation.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/pki/x509.hpp"

#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <ctime>

namespace skep::pki {
namespace {

using Number = std::unique_ptr<BIGNUM, Freed<BN_free>>;
using Extension = std::unique_ptr<X509_EXTENSION, Freed<X509_EXTENSION_free>>;

constexpr int kRsaBitsMin = 2048;
constexpr size_t kSerialBytes = 16;

Error as_invalid(Error error) {
  error.kind = ErrorKind::invalid;
  return error;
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

}  // namespace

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

std::string text_of(BIO* bio) {
  char* data = nullptr;
  const long size = BIO_get_mem_data(bio, &data);
  return size > 0 ? std::string(data, static_cast<size_t>(size)) : std::string();
}

Result<Certificate> read_certificate(std::string_view pem) {
  return read_pem<X509, PEM_read_bio_X509, Certificate>(pem, "certificate");
}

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

bool is_signing_key(EVP_PKEY* key) {
  const int kind = EVP_PKEY_get_base_id(key);
  return kind == EVP_PKEY_EC || (kind == EVP_PKEY_RSA && EVP_PKEY_get_bits(key) >= kRsaBitsMin);
}

}  // namespace skep::pki
