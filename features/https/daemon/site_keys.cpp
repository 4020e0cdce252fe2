// Makes and reads the certificates of sites with OpenSSL.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/daemon/site_keys.hpp"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <set>

#include "core/base/base64.hpp"
#include "core/base/text.hpp"
#include "daemon/pki/x509.hpp"
#include "features/https/rules/label.hpp"

namespace skep::https {
namespace {

constexpr size_t kSitePemBytesMax = 16 * 1024;
constexpr int kSiteSecurityBitsMin = 112;  // of the level that OpenSSL has in the proxy
constexpr std::chrono::days kSiteLifetime{90};

std::string base64_url(std::string_view bytes) {
  using model::replace_all;
  return replace_all(replace_all(replace_all(model::to_base64(bytes), "+", "-"), "/", "_"), "=",
                     "");
}

// The DNS names and wildcards among the certificate's alternative names, sorted.
std::vector<std::string> hosts_of(X509* certificate) {
  const std::unique_ptr<GENERAL_NAMES, pki::Freed<GENERAL_NAMES_free>> names(
      static_cast<GENERAL_NAMES*>(
          X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::set<std::string> hosts;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type != GEN_DNS) continue;
    const unsigned char* text = ASN1_STRING_get0_data(name->d.dNSName);
    const std::string host =
        model::lower_case(std::string(text, text + ASN1_STRING_length(name->d.dNSName)));
    if (is_domain_name(host.substr(host.starts_with("*.") ? 2 : 0))) hosts.insert(host);
  }
  return {hosts.begin(), hosts.end()};
}

bool is_strong(const pki::Certificate& certificate) {
  int signature_bits = 0;
  X509_get_signature_info(certificate.get(), nullptr, nullptr, &signature_bits, nullptr);
  const bool is_root = (X509_get_extension_flags(certificate.get()) & EXFLAG_SS) != 0;
  return EVP_PKEY_get_security_bits(X509_get0_pubkey(certificate.get())) >= kSiteSecurityBitsMin &&
         (is_root || signature_bits >= kSiteSecurityBitsMin);
}

}  // namespace

Result<model::HttpsKeys> make_https_keys() {
  SKEP_TRY_ASSIGN(const pki::Key key, pki::new_key());
  std::string point(65, 0), digest(32, 0);  // a point is the byte 4, then x and y
  const auto bytes = [](std::string& text) {
    return reinterpret_cast<unsigned char*>(text.data());
  };
  size_t size = 0;
  if (EVP_PKEY_get_octet_string_param(key.get(), "encoded-pub-key", bytes(point), point.size(),
                                      &size) != 1)
    return pki::openssl_error("read a public key");
  const std::string jwk = R"({"crv":"P-256","kty":"EC","x":")" + base64_url(point.substr(1, 32)) +
                          R"(","y":")" + base64_url(point.substr(33)) + R"("})";
  if (EVP_Digest(jwk.data(), jwk.size(), bytes(digest), nullptr, EVP_sha256(), nullptr) != 1)
    return pki::openssl_error("digest a public key");
  // The suffix tells the roots of two clusters apart in a browser's list.
  SKEP_TRY_ASSIGN(const auto root,
                  pki::make_named_root("skep private CA " + model::to_hex(digest.data(), 4)));
  SKEP_TRY_ASSIGN(const std::string key_pem, pki::key_text(key.get()));
  return model::HttpsKeys{key_pem, base64_url(digest), root.certificate_pem, root.key_pem};
}

Result<std::string> sign_site(const model::HttpsKeys& keys, const std::string& host,
                              model::WallTime now) {
  const pki::Leaf leaf{{{"OU", "skep-https"}},
                       "serverAuth",
                       "DNS:" + host,
                       {now + (-identity::kBackdate), now + kSiteLifetime}};
  const pki::KeyAndCertificate root{keys.root_key_pem, keys.root_pem};
  SKEP_TRY_ASSIGN(const pki::Key key, pki::new_key());
  SKEP_TRY_ASSIGN(const std::string certificate_pem, pki::sign_leaf(root, key.get(), leaf));
  SKEP_TRY_ASSIGN(const std::string key_pem, pki::key_text(key.get()));
  return certificate_pem + key_pem;
}

Result<model::HttpsChange> read_site(std::string_view pem, std::string issuer) {
  const Result<std::vector<pki::Certificate>> chain = pki::read_certificates(pem);
  const Result<pki::Key> key = pki::read_key(pem);
  if (!chain || !key)
    return fail(ErrorKind::invalid,
                "a site needs a certificate and its key, in PEM format and without a passphrase");
  X509* leaf = chain->front().get();
  const bool matches = X509_check_private_key(leaf, key->get()) == 1;
  const bool strong = pki::is_signing_key(key->get()) && std::ranges::all_of(*chain, is_strong);
  SKEP_TRY_ASSIGN(const identity::CertificateLife life, pki::life_of(leaf));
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
  SKEP_TRY_ASSIGN(const std::string key_pem, pki::key_text(key->get()));
  site.pem += key_pem;
  if (site.pem.size() > kSitePemBytesMax)
    return fail(ErrorKind::too_large, "the chain and the key are over 16 KiB");
  return site;
}

Result<std::string> only_certificates(std::string_view pem) {
  SKEP_TRY_ASSIGN(const std::vector<pki::Certificate> all, pki::read_certificates(pem));
  std::string text;
  for (const pki::Certificate& one : all) {
    SKEP_TRY_ASSIGN(const std::string next, pki::certificate_text(one.get()));
    text += next;
  }
  return text;
}

}  // namespace skep::https
