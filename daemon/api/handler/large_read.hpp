// Reads whose cost grows with the cluster or the node: lists, searches, traces. They run on a
// snapshot of the store and on worker threads, so that they never delay a heartbeat.
//
// A handler waits for one of a limited number of permits, copies what else it needs from the loop,
// and passes on a function:
//
//   LargeRead read = co_await LargeRead::begin(context);
//   SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
//   const auto select = [&] { return select_tasks(*store, request); };
//   co_return co_await read.send(exchange, select);
//
// A list is printed one piece at a time, and the next piece only after the client has taken the
// last. So a slow client keeps a permit, a snapshot and one piece, but no thread. Permits are
// limited, so a client loses its connection if it takes nothing for a minute, or if others are
// waiting and it has kept its list waiting for 3 s in all. See docs/decisions/0030.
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

// A JSON list whose rows have been chosen but not yet printed.
struct List {
  size_t size = 0;
  std::function<std::string(size_t index)> print_row;  // called by one thread at a time
  std::string_view opening = "[";                      // a literal
  std::string_view closing = "]";                      // a literal
};

// `print` turns one row into JSON. Rows of the store may be plain pointers into the snapshot.
template <class Row, class Print>
List list_of(std::vector<Row> rows, Print print) {
  List list;
  list.size = rows.size();
  list.print_row = [rows = std::move(rows), print = std::move(print)](size_t index) mutable {
    return print(rows[index]);
  };
  return list;
}

// The threads and the permits that all large reads of one server share.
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

// One request's permit for a large read. Use it on the loop, for one call of run() or send(). The
// function that it is given runs on a worker thread. It may use the handler's variables, but not
// the Context.
class LargeRead {
 public:
  // Waits until fewer than kPermitsMax reads are running, and then takes the snapshot.
  static asio::awaitable<LargeRead> begin(Context& context);
  LargeRead(LargeRead&&) noexcept = default;
  LargeRead& operator=(LargeRead&&) = delete;
  ~LargeRead();

  // The snapshot, valid until run() or send() returns. Errors: those of need_store().
  Result<const store::View*> store() const;
  // The snapshot, for a caller that keeps it longer. Requires: store() succeeds.
  std::shared_ptr<const store::View> shared_store() const { return *snapshot_; }

  // Runs `work` on a worker thread, releases the permit, and returns the result.
  asio::awaitable<Status> run(std::function<Status()> work);
  // Answers with the list that `select` returns, or with its error. A list of more than one piece
  // goes through `exchange`, and if it can't be finished, the connection is closed.
  Answer send(Exchange& exchange, std::function<Result<List>()> select);

  // The whole work of a handler whose list depends only on the store and the request.
  using Select = Result<List> (*)(const store::View& store, const Request& request);
  static Answer send_selected(Context& context, const Request& request, Exchange& exchange,
                              Select select);

 private:
  explicit LargeRead(Context& context);
  // Returns when the client has had enough time to take one piece.
  asio::awaitable<void> wait_out_stall();
  // Awaits `write`. Returns false if the client has left or stalled.
  asio::awaitable<bool> deliver(asio::awaitable<bool> write);
  // Call this on a worker thread: freeing the rows of an old snapshot takes too long for the loop.
  void drop_snapshot() { snapshot_ = nullptr; }
  void return_permit();

  async::BlockingWork& work_;
  std::shared_ptr<ReadPool::Permits> permits_;  // null once the permit is released
  Result<std::shared_ptr<const store::View>> snapshot_;
  std::chrono::milliseconds stalled_{0};  // the total time spent waiting for the client
};

}  // namespace skep::api
