// The cluster's certificates, which prove each node's identity.
//
// One self-signed root per cluster (ECDSA P-256) signs node certificates whose subject is the
// identity: CN = node id, OU = role, O = cluster id. A node generates its own key and sends only a
// signing request. The signer uses only the request's public key, so a node can't choose its
// identity. Certificates are backdated by an hour to allow for clock skew.
//
// Only node certificates expire. All others are valid from 1970 on, so it does no harm if the clock
// is wrong when they are issued. A running manager also issues itself an *authority certificate*,
// which is never stored. It proves that the manager has the root key
// (docs/internals/access.md#nodes-certificates).
//
// During a root rotation (core/identity/rotation.hpp), trust stores hold both roots and a
// certificate's PEM is a chain: the node's certificate, then the new root cross-signed by the old
// one. Peers that know only the old root need that chain.
//
// All text is PEM, and the time is passed in. No header but x509.hpp includes OpenSSL. Functions block for a
// fraction of a millisecond, touch no files and may be called from any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/base/time.hpp"
#include "core/identity/renewal.hpp"
#include "core/identity/token.hpp"
#include "core/model/objects.hpp"

struct x509_st;  // OpenSSL's X509

namespace skep::pki {

inline constexpr std::chrono::hours kNodeCertificateLifetime{24 * 90};
inline constexpr std::chrono::hours kNodeCertificateLifetimeMin{1};

struct KeyAndCertificate {
  std::string key_pem;  // PKCS#8; secret
  std::string certificate_pem;
};

struct KeyAndRequest {
  std::string key_pem;
  std::string csr_pem;
};

// The identity in a verified certificate.
struct PeerIdentity {
  model::NodeId node;
  model::ClusterId cluster;
  model::NodeRole role = model::NodeRole::worker;
  model::WallTime expires_at;
  std::string key_digest{};   // SHA-256 of its public key, as raw bytes
  bool is_authority = false;  // an authority certificate; the role is then manager
  bool operator==(const PeerIdentity&) const = default;
};

// Everything a node needs to authenticate itself and its cluster.
struct NodeCredentials {
  std::string root_pem;         // the roots it trusts: one, or two during a rotation
  std::string certificate_pem;  // its own, followed by the chain
  std::string key_pem;
  // Parsed from certificate_pem:
  PeerIdentity identity;
  identity::CertificateLife life;
  model::Issuer issuer;
  uint64_t draw = 0;  // a uniformly distributed number from this certificate
  // The cluster's unlock key, if it was sent along with a manager's certificate. A new manager
  // encrypts key_pem with it. It is never stored.
  std::string unlock_key{};
};

struct CertificateOrder {
  model::NodeId node;
  model::ClusterId cluster;
  model::NodeRole role = model::NodeRole::worker;
  model::Nanoseconds lifetime = kNodeCertificateLifetime;  // raised to at least 1 h
  bool is_authority = false;  // if set, the role and the lifetime are ignored
};

Result<KeyAndCertificate> make_root();
Result<KeyAndRequest> make_request();

// Issues a certificate, signed by `root`, for the signing request `csr_pem`. Errors: invalid if the
// request is malformed, isn't signed by its own key, or has a key that isn't P-256.
Result<std::string> sign_request(const KeyAndCertificate& root, std::string_view csr_pem,
                                 const CertificateOrder& order, model::WallTime now);

// Generates a key, and a certificate for it signed by `root`: a manager's own first credentials.
Result<NodeCredentials> make_credentials(const KeyAndCertificate& root,
                                         const CertificateOrder& order, model::WallTime now);

// Generates a key and a certificate for the Engine API. It is a server certificate for `hosts`, or
// a client certificate if `hosts` is empty. It is never valid as a node certificate.
Result<KeyAndCertificate> make_api_certificate(const KeyAndCertificate& root,
                                               const std::string& name,
                                               const std::vector<std::string>& hosts);

// Validates a root supplied by an administrator. It must be self-signed, be valid for at least a
// year from `now`, allow intermediate CAs and match the key, which must be EC or RSA. Errors
// (invalid) name the failed condition. Returns canonical PEM, so that results can be compared.
Result<KeyAndCertificate> check_given_root(std::string_view certificate_pem,
                                           std::string_view key_pem, model::WallTime now);

// Cross-signs a root CA: makes a certificate with the subject and public key of `root_pem`, signed
// by the CA `by`. With this as an intermediate certificate, a peer that trusts only `by` also
// accepts certificates signed by `root_pem`.
Result<std::string> cross_sign(const KeyAndCertificate& by, std::string_view root_pem);

// Checks that the key matches the certificate and that the certificate chains to a root in
// `root_pem`, then parses it. Doesn't check dates.
Result<NodeCredentials> check_credentials(std::string root_pem, std::string certificate_pem,
                                          std::string key_pem);

// SHA-256 over the DER form, as in join tokens.
Result<identity::Digest> certificate_digest(std::string_view certificate_pem);
Result<PeerIdentity> identity_of(std::string_view certificate_pem);
Result<PeerIdentity> identity_of(x509_st* certificate);  // borrowed
// The issuer of certificates signed by `root_pem`.
Result<model::Issuer> issuer_info(std::string_view root_pem);
// Returns `pem` in canonical form if it is exactly one certificate; invalid otherwise.
Result<std::string> single_certificate(std::string_view pem);

// to_pem wraps arbitrary bytes in a PEM block ("-----BEGIN NAME-----"). from_pem returns the
// contents of all such blocks in a text. Errors (invalid): the text has no such block, or contains
// anything else.
Result<std::string> to_pem(std::string_view name, std::string_view bytes);
Result<std::vector<std::string>> from_pem(std::string_view name, std::string_view text);

// 16 bytes from OpenSSL's generator, for a join token.
Result<identity::Secret> random_secret();

}  // namespace skep::pki
