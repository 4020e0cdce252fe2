// A hand-written, left-to-right parser for image references.
//
// reference = [domain "/"] path [":" tag] ["@" algorithm ":" hex]. Path components are lower-case
// letters and digits, separated by one "." or "_", two "__" or any number of "-".
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/image_reference.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/base/url.hpp"

namespace skep::model {
namespace {

constexpr size_t kNameMax = 255;  // the registries' limit on domain plus path
constexpr size_t kTagMax = 128;
constexpr size_t kIdDigits = 64;
constexpr size_t kShortIdDigits = 12;
constexpr std::string_view kAlgorithm = "sha256:";
constexpr std::string_view kDefaultDomain = "docker.io";
constexpr std::string_view kOfficialPrefix = "library/";

bool is_digit(char c) {
  return c >= '0' && c <= '9';
}
bool is_lower(char c) {
  return c >= 'a' && c <= 'z';
}
bool all_hex(std::string_view text) {
  return text.find_first_not_of("0123456789abcdef") == text.npos;
}

bool valid_component(std::string_view text) {
  if (text.empty()) return false;
  const auto plain = [](char c) { return is_digit(c) || is_lower(c); };
  if (!plain(text.front()) || !plain(text.back())) return false;
  for (size_t i = 0; i < text.size();) {
    if (plain(text[i])) {
      ++i;
      continue;
    }
    size_t end = i;
    while (end < text.size() && text[end] == text[i]) ++end;
    const size_t run = end - i;
    const bool fits =
        text[i] == '-' || (text[i] == '.' && run == 1) || (text[i] == '_' && run <= 2);
    if (!fits || !plain(text[end])) return false;
    i = end;
  }
  return true;
}

bool valid_domain(std::string_view domain) {
  const size_t colon = domain.rfind(':');
  std::string_view host = domain;
  if (colon != std::string_view::npos && domain.back() != ']') {
    const std::string_view port = domain.substr(colon + 1);
    if (port.empty() || !std::ranges::all_of(port, is_digit)) return false;
    host = domain.substr(0, colon);
  }
  if (host.size() > 2 && host.front() == '[' && host.back() == ']')
    return is_alphanumeric(host.substr(1, host.size() - 2), ":");
  return !host.empty() && is_alphanumeric(host, "-.") && host.find("..") == host.npos &&
         is_alphanumeric(std::string{host.front(), host.back()});
}

bool valid_tag(std::string_view tag) {
  if (tag.empty() || tag.size() > kTagMax) return false;
  return is_alphanumeric(tag.substr(0, 1), "_") && is_alphanumeric(tag, "_.-");
}

bool valid_digest(std::string_view digest) {
  return digest.starts_with(kAlgorithm) && digest.size() == kAlgorithm.size() + kIdDigits &&
         all_hex(digest.substr(kAlgorithm.size()));
}

tl::unexpected<Error> refused() {
  return fail(ErrorKind::invalid, "invalid reference format");
}

}  // namespace

Result<ImageReference> parse_image_reference(std::string_view text) {
  if (valid_digest(text)) return fail(ErrorKind::invalid, "an image id is in no registry");
  ImageReference parts;
  const size_t at = text.find('@');
  if (at != std::string_view::npos) {
    parts.digest = text.substr(at + 1);
    if (!valid_digest(parts.digest)) return refused();
    text = text.substr(0, at);
  }
  const size_t last_slash = text.rfind('/');
  const size_t tag_from = last_slash == std::string_view::npos ? 0 : last_slash;
  const size_t colon = text.find(':', tag_from);
  if (colon != std::string_view::npos) {
    parts.tag = text.substr(colon + 1);
    if (!valid_tag(parts.tag)) return refused();
    text = text.substr(0, colon);
  }
  if (text.size() == kIdDigits && all_hex(text)) {
    return fail(ErrorKind::invalid, "invalid repository name (" + std::string(text) +
                                        "), cannot specify 64-byte hexadecimal strings");
  }
  const size_t slash = text.find('/');
  const std::string_view first = text.substr(0, slash);
  const bool has_domain =
      slash != std::string_view::npos && (first.find_first_of(".:") != std::string_view::npos ||
                                          first == "localhost" || lower_case(first) != first);
  if (has_domain) {
    parts.registry = first == "index.docker.io" ? kDefaultDomain : first;
    parts.repository = text.substr(slash + 1);
    if (!valid_domain(parts.registry)) return refused();
  } else {
    parts.registry = kDefaultDomain;
    parts.repository = text;
  }
  if (lower_case(parts.repository) != parts.repository) {
    return fail(ErrorKind::invalid, "invalid reference format: repository name must be lowercase");
  }
  if (!std::ranges::all_of(split(parts.repository, '/'), valid_component)) return refused();
  if (parts.registry == kDefaultDomain && parts.repository.find('/') == std::string::npos) {
    parts.repository.insert(0, kOfficialPrefix);
  }
  if (parts.registry.size() + parts.repository.size() + 1 > kNameMax) {
    return fail(ErrorKind::invalid, "repository name must not be more than 255 characters");
  }
  return parts;
}

std::string ImageReference::full() const {
  std::string name = registry + "/" + repository;
  if (!tag.empty() || digest.empty()) name += ":" + (tag.empty() ? "latest" : tag);
  return digest.empty() ? name : name + "@" + digest;
}

std::string ImageReference::familiar() const {
  std::string name = repository;
  if (registry != kDefaultDomain) {
    name.insert(0, registry + "/");
  } else if (name.starts_with(kOfficialPrefix) && name.rfind('/') < kOfficialPrefix.size()) {
    name.erase(0, kOfficialPrefix.size());
  }
  if (!tag.empty()) name += ":" + tag;
  return digest.empty() ? name : name + "@" + digest;
}

bool is_image_id(std::string_view text) {
  if (text.starts_with(kAlgorithm)) text.remove_prefix(kAlgorithm.size());
  return text.size() >= kShortIdDigits && text.size() <= kIdDigits && all_hex(text);
}

std::string full_image_name(std::string_view text) {
  const Result<ImageReference> reference = parse_image_reference(text);
  return reference && !is_image_id(text) ? reference->full() : std::string(text);
}

std::string familiar_image_name(std::string_view text) {
  const Result<ImageReference> reference = parse_image_reference(text);
  return reference ? reference->familiar() : std::string(text);
}

std::string without_needless_digest(std::string_view text) {
  const Result<ImageReference> reference = parse_image_reference(text);
  return std::string(reference && !reference->tag.empty() ? text.substr(0, text.find('@')) : text);
}

std::string registry_of_server(std::string_view server_address) {
  const std::string host = parse_url(server_address, "https").value_or(Url()).server;
  const bool is_hub = host == "index.docker.io" || host == "registry-1.docker.io" ||
                      host == "registry.hub.docker.com";
  return is_hub ? std::string(kDefaultDomain) : host;
}

}  // namespace skep::model
