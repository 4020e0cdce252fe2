// Parses an image's JSON documents, and selects this machine's manifests from a multi-platform
// index. Attestations have the platform "unknown/unknown", so they never match.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/image_documents.hpp"

#include <sys/utsname.h>

#include "sdk/os/text.hpp"

namespace skep::containerd {

std::string oci_architecture(const std::string& machine) {
  if (machine == "x86_64") return "amd64";
  if (machine == "aarch64") return "arm64";
  if (machine.starts_with("armv")) return "arm";
  if (machine == "i686" || machine == "i386") return "386";
  return machine;  // riscv64, ppc64le and s390x are named alike by uname and OCI
}

std::string own_architecture() {
  utsname about{};
  uname(&about);
  return oci_architecture(about.machine);
}

sdk::json parse_document(std::string_view text) {
  sdk::json document = parse_json(text, kDocumentBounds);
  if (!document.is_discarded()) return document;
  throw sdk::Failure(SKEP_E_INVALID,
                     "a document of the image " + why_discarded(text, kDocumentBounds));
}

std::string own_platform() {
  return "linux/" + own_architecture();
}

std::vector<std::string> own_manifests(const sdk::json& index) {
  std::vector<std::string> digests;
  std::string offered;
  const std::string architecture = own_architecture();
  for (const sdk::json& entry : index.at("manifests")) {
    const sdk::json platform = entry.value("platform", sdk::json::object());
    const std::string os = platform.value("os", std::string("linux"));
    const std::string machine = oci_architecture(platform.value("architecture", architecture));
    if (os == "linux" && machine == architecture) digests.push_back(entry.at("digest"));
    if (os != "unknown") os::append_item(offered, ", ", os + "/" + machine);
  }
  if (!digests.empty()) return digests;
  throw sdk::Failure(SKEP_E_NOTFOUND,
                     "the image has no version for " + own_platform() + ", only for: " + offered);
}

}  // namespace skep::containerd
