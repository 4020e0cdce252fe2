// The shell scripts of `skep machine`, as the constants kCheckScript, kDownloadScript, kInstallScript, kProbeScript and
// kSurveyScript. cli/CMakeLists.txt names their files.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep::cli::machine {
#include "machine_scripts.inc"
}
