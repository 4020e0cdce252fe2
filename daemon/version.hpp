// This build's version, which is defined only by project() in CMakeLists.txt.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep {

inline constexpr char kVersion[] = SKEP_VERSION;

}  // namespace skep
