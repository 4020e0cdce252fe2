// Makes and reads the certificates of sites with OpenSSL.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/daemon/site_keys.hpp"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <set>

#include "core/base/base64.hpp"
#include "core/base/text.hpp"
#include "daemon/pki/x509.hpp"
#include "features/https/rules/label.hpp"
#include "sdk/os/sha256.hpp"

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
  std::string point(65, 0);  // a point is the byte 4, then x and y
  const auto bytes = [](std::string& text) {
    return reinterpret_cast<unsigned char*>(text.data());
  };
  size_t size = 0;
  if (EVP_PKEY_get_octet_string_param(key.get(), "encoded-pub-key", bytes(point), point.size(),
                                      &size) != 1)
    return pki::openssl_error("read a public key");
  const std::string jwk = R"({"crv":"P-256","kty":"EC","x":")" + base64_url(point.substr(1, 32)) +
                          R"(","y":")" + base64_url(point.substr(33)) + R"("})";
  const std::string digest = os::Sha256(jwk).bytes();
  // The suffix tells the roots of two clusters apart in a browser's list.
  SKEP_TRY_ASSIGN(const auto root,
                  pki::make_named_root("skep private CA " + model::to_hex(digest.data(), 4)));
  SKEP_TRY_ASSIGN(const std::string key_pem, pki::key_text(key.get()));
  SKEP_TRY_ASSIGN(const pki::Key dns_key, pki::new_key());
  // lego 4 reads no other form of an EC key.
  const pki::Bio dns_pem(BIO_new(BIO_s_mem()));
  if (!dns_pem || PEM_write_bio_PrivateKey_traditional(dns_pem.get(), dns_key.get(), nullptr,
                                                       nullptr, 0, nullptr, nullptr) != 1)
    return pki::openssl_error("print a key");
  return model::HttpsKeys{key_pem, base64_url(digest), root.certificate_pem, root.key_pem,
                          pki::text_of(dns_pem.get())};
}

Result<model::HttpsChange> make_dns_order(const std::string& name) {
  constexpr size_t kCommonNameBytesMax = 64;  // RFC 5280
  SKEP_TRY_ASSIGN(const pki::Key key, pki::new_key());
  const pki::Request request(X509_REQ_new());
  const pki::Bio text(BIO_new(BIO_s_mem()));
  STACK_OF(X509_EXTENSION)* names = sk_X509_EXTENSION_new_null();
  sk_X509_EXTENSION_push(
      names, X509V3_EXT_conf_nid(nullptr, nullptr, NID_subject_alt_name, ("DNS:" + name).c_str()));
  const auto* bytes = reinterpret_cast<const unsigned char*>(name.c_str());
  const bool is_made = request && text && X509_REQ_add_extensions(request.get(), names) == 1 &&
                       (name.size() > kCommonNameBytesMax ||
                        X509_NAME_add_entry_by_txt(X509_REQ_get_subject_name(request.get()), "CN",
                                                   MBSTRING_ASC, bytes, -1, -1, 0) == 1) &&
                       X509_REQ_set_pubkey(request.get(), key.get()) == 1 &&
                       X509_REQ_sign(request.get(), key.get(), EVP_sha256()) != 0 &&
                       PEM_write_bio_X509_REQ(text.get(), request.get()) == 1;
  sk_X509_EXTENSION_pop_free(names, X509_EXTENSION_free);
  if (!is_made) return pki::openssl_error("make a certificate request");
  model::HttpsChange order{.kind = model::HttpsChange::Kind::begin_dns,
                           .name = name,
                           .request_pem = pki::text_of(text.get())};
  SKEP_TRY_ASSIGN(order.pem, pki::key_text(key.get()));
  return order;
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
