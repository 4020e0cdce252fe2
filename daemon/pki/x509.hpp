// OpenSSL 3's keys and certificates, with owners and with errors as Results. For the .cpp files that
// make or read certificates; other code passes PEM text around, and uses pki.hpp.
//
// OpenSSL keeps errors in a per-thread queue. openssl_error() drains it, so an old failure is never
// reported as a new one. A raw pointer is borrowed for the call. Any thread. Errors: invalid or
// too_large for bad text, and internal if OpenSSL fails.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <openssl/bio.h>
#include <openssl/evp.h>
#include <openssl/x509.h>

#include <memory>
#include <utility>
#include <vector>

#include "daemon/pki/pki.hpp"

namespace skep::pki {

template <auto Free>
struct Freed {
  template <class T>
  void operator()(T* object) const {
    Free(object);
  }
};
using Bio = std::unique_ptr<BIO, Freed<BIO_free_all>>;
using Key = std::unique_ptr<EVP_PKEY, Freed<EVP_PKEY_free>>;
using Certificate = std::unique_ptr<X509, Freed<X509_free>>;
using Request = std::unique_ptr<X509_REQ, Freed<X509_REQ_free>>;

// The latest supported time, in the year 2255. WallTime ends in 2262.
inline constexpr int64_t kSecondsMax = 9'000'000'000;
inline constexpr identity::CertificateLife kAlways{{0}, {kSecondsMax * 1'000'000'000}};
inline constexpr size_t kCertificatesMax = 8;  // in one text
inline constexpr size_t kPemBytesMax = 256 * 1024;

// The error "can't DOING", with OpenSSL's reason.
tl::unexpected<Error> openssl_error(std::string_view doing);
// The contents of a memory BIO.
std::string text_of(BIO* bio);

// These parse the first such object in PEM text. A key must have no passphrase.
Result<Certificate> read_certificate(std::string_view pem);
Result<Key> read_key(std::string_view pem);
Result<Request> read_request(std::string_view pem);
// Reads all certificates in the text. There must be at least one.
Result<std::vector<Certificate>> read_certificates(std::string_view pem);

// These print PEM text; a key as PKCS#8.
Result<std::string> key_text(EVP_PKEY* key);
Result<std::string> certificate_text(X509* certificate);

// Generates a P-256 key.
Result<Key> new_key();
// Whether the key is EC, or RSA of at least 2048 bits.
bool is_signing_key(EVP_PKEY* key);
// Converts a certificate's time. One after kSecondsMax is moved back to that.
Result<model::WallTime> time_of(const ASN1_TIME* time);
// When the certificate is valid.
Result<identity::CertificateLife> life_of(X509* certificate);

// A certificate for `key` that still lacks its subject and its signature.
Result<Certificate> new_certificate(EVP_PKEY* key, const identity::CertificateLife& life);
// Adds the issuer's name and the extensions that aren't empty, signs, and returns the PEM text.
Result<std::string> sign_certificate(X509* certificate, X509* issuer, EVP_PKEY* issuer_key,
                                     const std::vector<std::pair<int, std::string>>& extensions);

// The contents of a leaf certificate, which can't sign other certificates.
struct Leaf {
  std::vector<std::pair<const char*, std::string>> subject;
  std::string usage;              // in OpenSSL's notation
  std::string alternative_names;  // in the same notation; empty: none
  identity::CertificateLife life = kAlways;
};

// Returns the PEM text of a certificate for `key`, signed by `root`.
Result<std::string> sign_leaf(const KeyAndCertificate& root, EVP_PKEY* key, const Leaf& leaf);
// Generates a key, and a self-signed root with this common name that is always valid.
Result<KeyAndCertificate> make_named_root(std::string_view name);

}  // namespace skep::pki
