// Runs API reads whose cost grows with the cluster or the node, such as lists and searches. They
// run on worker threads and on a snapshot of the store, so that they never block the event loop and
// delay a heartbeat.
//
// Only a few such reads may run at once. A handler waits for a permit, copies any other data that
// it needs from the event loop, and passes a function to run on a worker thread:
//
//   LargeRead read = co_await LargeRead::begin(context);
//   SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
//   const auto select = [&] { return select_tasks(*store, request); };
//   co_return co_await read.send(exchange, select);
//
// A list is printed in chunks, each only after the previous chunk was sent. So a slow client holds
// a permit, a snapshot and one chunk, but no thread. It is disconnected if it reads nothing for a
// minute, or has stalled for 3 s in total and others need a permit.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/store/view.hpp"
#include "daemon/api/http/http.hpp"
#include "daemon/base/async/blocking_work.hpp"

namespace skep::api {

struct Context;

// The body of a list response. Its elements have been selected, but are converted to JSON only when
// print_row is called.
struct List {
  size_t size = 0;
  std::function<std::string(size_t index)> print_row;  // called by one thread at a time
  std::string_view opening = "[";                      // a literal
  std::string_view closing = "]";                      // a literal
};

// Makes a List with the elements `rows`. `print` converts one element to JSON. An element may point
// into the LargeRead's snapshot of the cluster state.
template <class Row, class Print>
List list_of(std::vector<Row> rows, Print print) {
  List list;
  list.size = rows.size();
  list.print_row = [rows = std::move(rows), print = std::move(print)](size_t index) mutable {
    return print(rows[index]);
  };
  return list;
}

// The worker threads that all LargeReads of one API server share, and the limit on how many of
// those reads run at once.
class ReadPool {
 public:
  static constexpr size_t kPermitsMax = 16;  // concurrent reads; each may keep an old snapshot

  explicit ReadPool(asio::any_io_executor loop);

 private:
  friend class LargeRead;
  struct Permits;

  std::shared_ptr<Permits> permits_;  // shared with the reads, whose frames may outlive the pool
  async::BlockingWork work_;
};

// Runs one expensive read on a worker thread, with a snapshot of the store. Use it on the event
// loop, for a single call of run() or send(). The function passed to those may use the handler's
// local variables, but not the Context.
class LargeRead {
 public:
  // Waits until fewer than kPermitsMax reads are running, and then takes the snapshot.
  static asio::awaitable<LargeRead> begin(Context& context);
  LargeRead(LargeRead&&) noexcept = default;
  LargeRead& operator=(LargeRead&&) = delete;
  ~LargeRead();

  // The store's snapshot, valid until run() or send() returns. Fails if this node isn't a manager.
  // With a scope, it has only what that user sees.
  Result<const store::View*> store() const;
  // The same, but as need_whole_store(). Requires: store() succeeds.
  const store::View& whole_store() const { return *whole_; }
  // The snapshot, for a caller that keeps it longer. Requires: store() succeeds.
  std::shared_ptr<const store::View> shared_store() const { return *snapshot_; }

  // Runs `work` on a worker thread and returns its result. Afterwards this read no longer counts
  // against the limit on concurrent reads, so a waiting one may begin.
  asio::awaitable<Status> run(std::function<Status()> work);
  // Responds with the list that `select` returns, or with its error. A long list is streamed
  // through `exchange`; if that can't be finished, the connection is closed.
  Answer send(Exchange& exchange, std::function<Result<List>()> select);

  // send_selected() is a complete handler for a list that depends only on the store and the
  // request: it begins a read, runs `select`, and sends the result.
  using Select = Result<List> (*)(const store::View& store, const Request& request);
  static Answer send_selected(Context& context, const Request& request, Exchange& exchange,
                              Select select);

 private:
  explicit LargeRead(Context& context);
  // Acts as the timeout while one chunk of a list response is being sent. It returns when the
  // client has taken too long to read.
  asio::awaitable<void> wait_out_stall();
  // Awaits `write`. Returns false if the client has left or stalled.
  asio::awaitable<bool> deliver(asio::awaitable<bool> write);
  // Releases the snapshot of the cluster state. Call this on a worker thread, because freeing the
  // objects of an old snapshot would block the event loop for too long.
  void drop_snapshot() { snapshot_ = whole_ = nullptr; }
  void return_permit();

  async::BlockingWork& work_;
  std::shared_ptr<ReadPool::Permits> permits_;  // null once the permit is released
  Result<std::shared_ptr<const store::View>> snapshot_;
  std::shared_ptr<const store::View> whole_;
  std::chrono::milliseconds stalled_{0};  // the total time spent waiting for the client
};

}  // namespace skep::api
