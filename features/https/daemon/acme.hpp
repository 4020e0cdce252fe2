// Talks to an ACME CA by running `uacme`, and checks beforehand what the CA would find.
//
// uacme runs as an unprivileged user, and dies with skepd. It has a mount namespace with a file
// system in memory over /etc/ssl. So no key reaches the disk, and we can choose the roots that it
// trusts: before version 1.7.6 it reads them only from Debian's path.
//
// The functions block, so they must not run on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>

#include "core/base/result.hpp"
#include "core/model/https_settings.hpp"
#include "daemon/base/clock.hpp"

namespace skep::https {

// The input of one call below. The call fails soon after `deadline`, or after `*stopping` is set.
struct AcmeJob {
  std::string host;
  model::HttpsSettings settings;
  model::HttpsKeys keys;
  model::HttpsCredentials credentials;
  base::MonoTime deadline;
  const std::atomic<bool>* stopping = nullptr;
};

// Requests a challenge from port 80 of the host's addresses. Errors: unavailable if none answers;
// precondition if there is no address, or if a server other than our proxy answers.
Status check_name(const AcmeJob& job);

// Creates the account, or brings its email address up to date. Errors: as for order_certificate().
Status ensure_account(const AcmeJob& job);

// Makes the CA refuse the account's key from now on. Succeeds too if there is no such account. Errors:
// as for order_certificate().
Status deactivate_account(const AcmeJob& job);

// Returns the chain and a new key, in PEM. Errors: exhausted if the CA limits our rate; otherwise
// the CA's or uacme's reason.
Result<std::string> order_certificate(const AcmeJob& job);

}  // namespace skep::https
