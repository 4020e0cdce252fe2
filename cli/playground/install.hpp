// Copies the programs and plugins that the nodes run into the playground's folder, owned by root.
//
// Plugins run as root, so skepd requires them to be where only root can write. Also, rebuilding the
// tree must not affect a running cluster. Changed files are replaced by rename, so running programs
// keep the file they started with.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/playground/layout.hpp"
#include "core/model/result.hpp"

namespace skep::cli::playground {

// Copies skep, skepd and the contents of the plugins folder (../lib/skep/plugins, or ../plugins in
// a build folder), all relative to the running program. A missing skepd is an error if `with_skepd`
// is set.
Status install_programs(const Layout& layout, bool with_skepd);

}  // namespace skep::cli::playground
