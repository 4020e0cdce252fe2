// Jobs in which a feature runs somebody else's program with the keys of a provider.
//
// Such a job runs once, on a manager, without privileges. Its keys come as a secret file, so no spec shows them.
// Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

// The first line of a job's shell script. It exports the lines of the file `variables`.
inline constexpr char kExportVariables[] =
    "while IFS= read -r line; do [ -z \"$line\" ] || export \"$line\"; done "
    "</run/secrets/variables\n";

// A provider's variables as lines of NAME=VALUE, without comments and quotes. Errors: invalid, without the line's text.
Result<std::string> provider_variables(const std::string& text);

// The spec of such a job, without its command. Only /tmp is writable.
model::ServiceSpec system_job(std::string name, std::string image);

// Creates the job, with those of `files` that aren't empty in /run/secrets. Errors: those of create_service().
Result<model::ServiceId> create_system_job(store::Draft& draft, model::ServiceSpec spec,
                                           const std::map<std::string, std::string>& files,
                                           model::IdSource& ids);

// Erases the job, if it exists, and its files.
void erase_system_job(store::Draft& draft, model::ServiceId id);

}  // namespace skep::requests
