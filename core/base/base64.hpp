// Base64 (RFC 4648). Encoding uses the standard alphabet with padding. Decoding also accepts
// the URL alphabet and missing padding, which registry credentials use.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace skep::model {

std::string to_base64(std::string_view bytes);
// Decodes base64. Returns nullopt for an impossible length, or a character in neither the standard
// nor the URL alphabet.
std::optional<std::string> from_base64(std::string_view text);

}  // namespace skep::model
