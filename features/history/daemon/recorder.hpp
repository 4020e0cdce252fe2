// Collects a node's events on the loop. A thread of its own samples the tasks, and uses the file.
//
// Events are written within a second, and samples each minute. A read writes first, so it misses
// nothing. What can't be written is dropped, with one warning: nothing waits for the history.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/handler/context.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "features/history/daemon/database.hpp"

namespace skep::history {

namespace asio = boost::asio;

class Recorder final : public api::EventArchive {
 public:
  // Creates the recorder, which `context.events` then owns, and starts its work in `group`.
  static void start(api::Context& context, async::CoroutineGroup& group);
  // Errors: unavailable if none was started.
  static Result<Recorder*> of(const api::Context& context);

  explicit Recorder(api::Context& context);
  // Writes what is left. Uses nothing of the context.
  ~Recorder() override;
  Recorder(const Recorder&) = delete;
  Recorder& operator=(const Recorder&) = delete;

  void add(std::shared_ptr<const api::Event> event) override;
  asio::awaitable<api::Events> past(api::EventSpan span, std::vector<std::string> types,
                                    api::Events kept) override;

  // Writes what is waiting, and then calls `work` on the recorder's thread. Returns the result of `work`.
  asio::awaitable<Status> with_database(std::function<Status(Database&)> work);
  // Stores entries of another manager's timeline.
  asio::awaitable<Status> add_copies(api::Events entries);
  // Why the last write has failed; empty if it hasn't.
  const std::string& problem() const { return problem_; }

 private:
  Batch take_batch();
  asio::awaitable<Status> take_sample();
  asio::awaitable<void> keep_sampling();
  asio::awaitable<void> keep_writing();

  api::Context& context_;
  const model::WallTime started_at_;
  const base::MonoTime started_by_mono_ = base::mono_time();
  Batch waiting_;
  std::string problem_;
  async::Signal has_events_;
  Sampler sampler_;  // this and the database belong to the thread
  Database database_;
  std::optional<async::BlockingWork> thread_{std::in_place};
};

}  // namespace skep::history
