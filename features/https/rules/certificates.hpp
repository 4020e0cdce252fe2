// When a site needs a certificate, and the requests that record orders and their results.
//
// An order is stored before the CA hears of it, and counts as failed until its certificate is
// stored. The next one may begin 1, 4, 16, 64 and then every 256 minutes later. That stays below
// the five failures an hour that Let's Encrypt allows for a name. An order must end before the next
// may begin, so an old and a new leader never order at the same time.
//
// A certificate is renewed after two thirds of its life. The leader's clock may disagree with the
// CA's, so the renewal also lies between one and two thirds of that life after it was stored.
//
// The rules: docs/reference/https.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/store/draft.hpp"
#include "features/https/rules/routes.hpp"

namespace skep::https {

// The end of `host`, such as "lan", if no public CA signs names that end so; otherwise empty.
std::string local_domain_of(const std::string& host);

// Who should issue the certificate for `host`, as in Certificate::issuer. Empty if no CA that
// would sign it is set up.
std::string issuer_for(const model::HttpsSettings& settings, const std::string& host);

// Whether the ACME CA is to check `name`, an ordered_name(), by DNS-01 instead of HTTP-01.
bool uses_dns(const model::HttpsSettings& settings, const std::string& name);

// Whether `host` has no certificate, or one that skep should replace.
bool needs_certificate(const store::View& view, const std::string& host, model::WallTime now);

// When the wait after the certificate's last order ends; zero if it is over.
model::WallTime next_order_at(const model::Certificate& certificate, model::WallTime now);

// Why no proxy runs, as a sentence. Empty if one does.
std::string proxy_problem(const store::View& view);

// The ordered_name() of each host for which the leader should get a certificate now.
std::set<std::string> due_hosts(const store::View& view, model::WallTime now);

// The rows that no route uses, and that would spare the CA nothing if their name came back.
std::vector<store::Row<model::Certificate>> useless(const store::View& view, model::WallTime now);
// Erases those rows, and their secrets.
void erase_useless(store::Draft& draft, model::WallTime now);

// Records that an order begins, and returns how long it may take. Errors: conflict if it isn't due.
Result<model::Nanoseconds> begin_order(store::Draft& draft, const std::string& host,
                                       model::IdSource& ids, model::WallTime now);

// Records why `host` got no certificate. The kind `exhausted` means that the CA limits our rate,
// and makes the next order wait for at least an hour.
void note_problem(store::Draft& draft, const std::string& host, const Error& why,
                  model::IdSource& ids);

// Carries out a request. Errors: invalid for bad settings; not_found for an unknown name.
Status apply_change(store::Draft& draft, const model::HttpsChange& change, model::IdSource& ids,
                    model::WallTime now);

}  // namespace skep::https
