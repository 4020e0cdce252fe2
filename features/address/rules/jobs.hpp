// The jobs that tell a provider where an address is to lead. Pure; any thread.
//
// skep knows no provider's API. A job runs the provider's own program, and then reads back what it has done. A job of an
// earlier epoch may still arrive late, and keys expire, so each job is repeated, and must be harmless then.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::address {

inline constexpr const char* kHetzner = "hetzner";
// The images of the programs' makers. `skep address add` adds the digest that the registry reports.
inline constexpr const char* kHcloudImage = "hetznercloud/cli:v1.72.1";
inline constexpr const char* kLexiconImage = "ghcr.io/dns-lexicon/dns-lexicon:3.28.0";
inline constexpr std::chrono::seconds kRecordTtl{60};

// When the next attempt is due, or the running job is given up.
model::WallTime next_attempt(const model::FloatingAddress& address);
// Ends an attempt. `problem` is empty after a success.
void end_attempt(model::FloatingAddress& address, std::string problem, model::WallTime now);

// Ends the running job if that has a result, or is too late. Otherwise begins one if that is due.
void tend_job(store::Draft& draft, model::FloatingAddress& address, model::IdSource& ids,
              model::WallTime now);
void erase_job(store::Draft& draft, model::FloatingAddress& address);

}  // namespace skep::address
