// The files of the web page, which are linked into skepd. embed.cmake writes the definition.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

namespace skep::api {

// The gzipped content of a file such as "index.html". Empty if there is no such file, as in a build
// without the page.
std::string_view page_file(std::string_view name);

}  // namespace skep::api
