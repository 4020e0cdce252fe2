// Finds the machine's bundle of root certificates. A library that was built for Debian looks only where
// Debian has it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <unistd.h>

namespace skep::os {

// Where Debian, Fedora, openSUSE and Alpine have the bundle.
inline constexpr const char* kRootCertificateFiles[] = {
    "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"};

// The first of those that can be read, or null. Any thread.
inline const char* root_certificates_file() {
  for (const char* path : kRootCertificateFiles) {
    if (::access(path, R_OK) == 0) return path;
  }
  return nullptr;
}

}  // namespace skep::os
