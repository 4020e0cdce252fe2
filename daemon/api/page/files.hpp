// Access to the web UI's static files. embed.cmake generates the code that embeds them in skepd.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

namespace skep::api {

// The gzipped content of a web UI file such as "index.html". Empty if there is no such file, as in
// a build without the web UI.
std::string_view page_file(std::string_view name);

}  // namespace skep::api
