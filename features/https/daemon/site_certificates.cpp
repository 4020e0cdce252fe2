// One coroutine looks for due hosts every second, and starts another for each of them.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/daemon/site_certificates.hpp"

#include <utility>

#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "features/https/daemon/site_keys.hpp"
#include "features/https/rules/certificates.hpp"
#include "features/https/rules/requests.hpp"

namespace skep::https {
namespace {

constexpr size_t kOrdersAtOnce = 8;
constexpr std::chrono::seconds kDueLookPeriod{1};
constexpr std::chrono::seconds kPreparationTimeMax{30};  // for the name, and again for the account
constexpr int kPauseDoublingsMax = 5;                    // from 1 s to 32 s
// How long the answer about the account holds, so that many names don't ask a CA that is down.
constexpr std::chrono::seconds kAccountAnswerLife{15};
// A name that nothing answers for is ordered all the same at this try. Behind many NAT routers the
// cluster can't reach its own public address, although the CA can.
constexpr int kTriesUntilBlindOrder = 3;
// Each try waits for a leader. A certificate that isn't stored must be ordered again.
constexpr int kStoreTriesMax = 5;

}  // namespace

SiteCertificates::SiteCertificates(const ManagerParts& parts)
    : queue_(parts.queue),
      leader_(parts.leader),
      ids_(parts.ids),
      group_(parts.loop.get_executor()) {
  group_.start(watch(parts.alive));
}

void SiteCertificates::stop() {
  stopping_ = true;
  group_.cancel();
}

asio::awaitable<void> SiteCertificates::watch(Alive alive) {
  while (!alive.expired()) {
    if (queue_.leading()) start_due(alive);
    co_await async::sleep_for(base::until_next(kDueLookPeriod));
  }
}

void SiteCertificates::start_due(const Alive& alive) {
  const store::Row<model::Cluster> cluster = queue_.store().cluster();
  if (!cluster || cluster->https_keys.thumbprint.empty()) return;
  if (!useless(queue_.store(), queue_.now()).empty()) {
    queue_.post([this](store::Draft& draft) {
      erase_useless(draft, queue_.now());
      return Status();
    });
  }
  AcmeJob job{"", cluster->https, cluster->https_keys, cluster->https_credentials, {}, &stopping_};
  if (!job.keys.retired_keys.empty() && base::mono_time() >= next_retirement_) {
    next_retirement_ = base::mono_time() + 2 * kPreparationTimeMax;
    group_.start(retire_account(alive, job));
  }
  std::set<std::string> due = due_hosts(queue_.store(), queue_.now());
  std::erase_if(due, [&](const std::string& name) {
    return issuer_for(job.settings, name) != model::kPrivateIssuer && uses_dns(job.settings, name);
  });
  // New settings may be the cure, so the operator shouldn't have to wait out a pause to see that.
  if (std::exchange(tried_setup_, setup_of(job)) != setup_of(job)) tries_.clear();
  std::erase_if(tries_, [&](const auto& one) { return !due.contains(one.first); });
  // The longest wait comes first, so that names that keep failing can't starve the others.
  std::set<std::pair<base::MonoTime, std::string>> waiting;
  for (const std::string& host : due) waiting.emplace(tries_[host].next, host);
  for (const auto& [next, host] : waiting) {
    if (next > base::mono_time() || busy_.size() == kOrdersAtOnce) break;
    if (!busy_.insert(host).second) continue;
    job.host = host;
    group_.start(obtain(alive, job, ++tries_[host].count));
  }
}

// Deactivates the oldest of the accounts that `skep https rotate` has replaced.
asio::awaitable<void> SiteCertificates::retire_account(Alive alive, AcmeJob job) {
  if (alive.expired()) co_return;
  if (!threads_) threads_.emplace(kOrdersAtOnce);
  job.keys.account_key_pem = job.keys.retired_keys.front();
  job.deadline = base::mono_time() + kPreparationTimeMax;
  const std::function<Status()> deactivate = [job] {
    return job.settings.directory.empty() ? Status() : deactivate_account(job);
  };
  const Status done = co_await threads_->run(deactivate);
  if (!done)
    base::log_warning("https", "can't deactivate a former account: " + done.error().message);
  if (!done || alive.expired()) co_return;
  next_retirement_ = {};
  queue_.post([key = job.keys.account_key_pem](store::Draft& draft) {
    model::Cluster cluster = *draft.cluster();
    std::erase(cluster.https_keys.retired_keys, key);
    draft.put(std::move(cluster));
    return Status();
  });
}

// Gets one certificate, and stores it or the reason for the failure. `tries` includes this one.
asio::awaitable<void> SiteCertificates::obtain(Alive alive, AcmeJob job, int tries) {
  if (alive.expired()) co_return;
  const std::string issuer = issuer_for(job.settings, job.host);
  Result<std::string> pem;
  if (issuer == model::kPrivateIssuer) {
    pem = sign_site(job.keys, job.host, queue_.now());
  } else {
    pem = co_await order(alive, job, tries);
  }
  Result<model::HttpsChange> made = pem ? read_site(*pem, issuer) : fail(pem.error());
  if (made) made->hosts.assign(1, job.host);
  if (!alive.expired() && queue_.store().cluster()->https_keys.thumbprint != job.keys.thumbprint)
    made = fail(ErrorKind::cancelled, "its key is from before `skep https rotate`");
  for (int tried = 0; made && tried < kStoreTriesMax && !alive.expired(); ++tried) {
    const Result<std::string> stored = co_await leader_.write(request_for(*made));
    base::log_info("https",
                   "the new certificate of " + job.host +
                       (stored ? " is stored" : " isn't stored: " + stored.error().message));
    if (stored) break;
  }
  if (alive.expired()) co_return;
  if (!made && made.error().kind != ErrorKind::cancelled) {
    queue_.post([this, host = job.host, why = made.error()](store::Draft& draft) {
      note_problem(draft, host, why, ids_);
      return Status();
    });
  }
  busy_.erase(job.host);
  if (setup_of(job) != tried_setup_) co_return;
  tries_[job.host].next =
      base::mono_time() + std::chrono::seconds(1 << std::min(tries - 1, kPauseDoublingsMax));
}

// Checks the name and the account. Runs in a thread.
Status SiteCertificates::prepare(AcmeJob job, int tries) {
  job.deadline = base::mono_time() + kPreparationTimeMax;
  const Status found = job.settings.skip_check ? Status() : check_name(job);
  if (!found && (found.error().kind != ErrorKind::unavailable || tries < kTriesUntilBlindOrder))
    return found;
  const std::lock_guard lock(account_mutex_);
  if (base::mono_time() >= account_until_ || account_setup_ != setup_of(job)) {
    job.deadline = base::mono_time() + kPreparationTimeMax;
    account_ = ensure_account(job);
    account_setup_ = setup_of(job);
    const bool limited = !account_ && account_.error().kind == ErrorKind::exhausted;
    account_until_ = base::mono_time() + (limited ? std::chrono::hours(1) : kAccountAnswerLife);
  }
  return account_;
}

// Returns the chain and the key from the ACME CA. Errors: cancelled if the order wasn't begun
// because it is no longer due, or no longer this manager's to make.
asio::awaitable<Result<std::string>> SiteCertificates::order(Alive alive, AcmeJob job, int tries) {
  if (!threads_) threads_.emplace(kOrdersAtOnce);
  const std::function<Status()> check = [this, job, tries] { return prepare(job, tries); };
  SKEP_CO_TRY(co_await threads_->run(check));
  if (alive.expired()) co_return manager::manager_stopping();
  const auto begun = std::make_shared<AcmeJob>(job);
  const manager::Queue::Request begin = [this, begun](store::Draft& draft) -> Status {
    SKEP_TRY_ASSIGN(const auto limit, begin_order(draft, begun->host, ids_, queue_.now()));
    begun->deadline = base::mono_time() + limit;
    return {};
  };
  const Status recorded = co_await queue_.submit(begin);
  if (!recorded || alive.expired()) co_return fail(ErrorKind::cancelled, "the order wasn't begun");
  base::log_info("https", "ordering a certificate for " + job.host);
  const auto pem = std::make_shared<std::string>();
  const std::function<Status()> issue = [begun, pem]() -> Status {
    SKEP_TRY_ASSIGN(*pem, order_certificate(*begun));
    return {};
  };
  const Status issued = co_await threads_->run(issue);
  if (issued) co_return *pem;
  base::log_warning("https", "the order for " + job.host + " failed: " + issued.error().message);
  co_return fail(issued.error());
}

}  // namespace skep::https
