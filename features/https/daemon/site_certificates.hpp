// Gets the certificates that features/https/rules/certificates.hpp says are due, while this manager leads.
// Those by DNS-01 are left to leader_calls.hpp.
//
// Before an order it checks the name and the account. Those checks count against no limit of the
// CA, so they are repeated soon, and their pauses aren't stored. A manager that loses the lead
// during an order finishes it, and sends the certificate to the new leader.
//
// Runs on the daemon's loop; all that waits for the network runs in threads.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <mutex>

#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/features.hpp"
#include "daemon/manager/calls.hpp"
#include "daemon/manager/writes/leader_client.hpp"
#include "daemon/manager/writes/queue.hpp"
#include "features/https/daemon/acme.hpp"

namespace skep::https {

namespace asio = boost::asio;

class SiteCertificates final : public ManagerWork {
 public:
  // Starts at once.
  explicit SiteCertificates(const ManagerParts& parts);
  // Ends the orders in progress.
  void stop() override;

 private:
  using Alive = manager::Alive;

  using Setup = std::tuple<model::HttpsSettings, model::HttpsCredentials, std::string>;
  static Setup setup_of(const AcmeJob& job) {
    return {job.settings, job.credentials, job.keys.thumbprint};
  }

  // The recent tries for a host that is due.
  struct Tries {
    int count = 0;
    base::MonoTime next{};
  };

  asio::awaitable<void> watch(Alive alive);
  void start_due(const Alive& alive);
  asio::awaitable<void> retire_account(Alive alive, AcmeJob job);
  asio::awaitable<void> obtain(Alive alive, AcmeJob job, int tries);
  asio::awaitable<Result<std::string>> order(Alive alive, AcmeJob job, int tries);
  Status prepare(AcmeJob job, int tries);

  manager::Queue& queue_;
  manager::LeaderClient& leader_;
  model::IdSource& ids_;
  std::map<std::string, Tries> tries_;
  Setup tried_setup_;                 // with which `tries_` were made
  base::MonoTime next_retirement_{};  // the earliest time for retire_account()
  std::set<std::string> busy_;        // hosts for which obtain() runs
  std::atomic<bool> stopping_ = false;
  std::mutex account_mutex_;  // guards the next three, and lets one thread create the account
  Status account_;            // the last result of ensure_account()
  Setup account_setup_;
  base::MonoTime account_until_{};
  async::CoroutineGroup group_;
  std::optional<async::BlockingWork> threads_;  // from the first order on; they use the above
};

}  // namespace skep::https
