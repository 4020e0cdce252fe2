// Parses the JSON documents of an image, and finds this machine's entries in an index.
//
// The documents are untrusted, and this code may run inside skepd. So their size and their depth
// are bounded: copying or printing a JSON value recurses.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sdk/os/json.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

inline constexpr size_t kDocumentBytesMax = 8u << 20;  // of a manifest or config
inline constexpr int kIndexDepthMax = 4;               // an index may name an index
inline constexpr const char* kOciManifestType = "application/vnd.oci.image.manifest.v1+json";
// Limits on an image's JSON documents and on a registry's answers. For scale: an image config is
// nested five levels deep, and has two values for each port that it exposes.
inline constexpr JsonBounds kDocumentBounds{.depth = 32, .values = 300'000};

// Parses JSON. Throws Failure(SKEP_E_INVALID) if `text` is malformed or exceeds kDocumentBounds.
sdk::json parse_document(std::string_view text);

// OCI's name for an architecture. Some builders write the kernel's name, such as "aarch64".
std::string oci_architecture(const std::string& machine);
// This machine's architecture, such as "amd64".
std::string own_architecture();
// This machine's platform, such as "linux/amd64".
std::string own_platform();
// The digests of the manifests for this machine. There are several if the image has variants, such
// as amd64/v3. Throws Failure(SKEP_E_NOTFOUND) with the index's platforms if there is none.
std::vector<std::string> own_manifests(const sdk::json& index);

}  // namespace skep::containerd
