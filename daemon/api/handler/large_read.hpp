// Reads whose cost grows with the cluster or the node: lists, searches, traces. They run on a
// snapshot of the store and on worker threads, so that they never delay a heartbeat.
//
// A handler takes a turn, copies what else it needs from the loop, and passes on a function:
//
//   LargeRead read = co_await LargeRead::begin(context);
//   SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
//   const auto select = [&] { return select_tasks(*store, request); };
//   co_return co_await read.send(exchange, select);
//
// A list is printed one piece at a time, and the next piece only after the client has taken the
// last. So a slow client holds a turn, a snapshot and one piece, but no thread. Turns are limited,
// so a client loses its connection if it takes nothing for a minute, or if others are waiting and it
// has kept its list waiting for 3 s in all. See docs/decisions/0030.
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

// The threads and the turns that all large reads of one server share.
class ReadPool {
 public:
  static constexpr size_t kTurnsMax = 16;  // each may keep a whole old state in memory

  explicit ReadPool(asio::any_io_executor loop);

 private:
  friend class LargeRead;
  struct Turns;

  std::shared_ptr<Turns> turns_;  // shared with the reads, whose frames may outlive the pool
  async::BlockingWork work_;
};

// One request's turn. Use it on the loop, for one call of run() or send(). The function that it is
// given runs on a worker thread. It may use the handler's variables, but not the Context.
class LargeRead {
 public:
  // Waits for a turn, and then takes the snapshot.
  static asio::awaitable<LargeRead> begin(Context& context);
  LargeRead(LargeRead&&) noexcept = default;
  LargeRead& operator=(LargeRead&&) = delete;
  ~LargeRead();

  // The snapshot, valid until run() or send() returns. Errors: those of need_store().
  Result<const store::View*> store() const;
  // The same, to keep. Requires: store() succeeds.
  std::shared_ptr<const store::View> shared_store() const { return *snapshot_; }

  // Returns the result of `work`, and ends the turn.
  asio::awaitable<Status> run(std::function<Status()> work);
  // Answers with the list that `select` returns, or with its error. A list of more than one piece
  // goes through `exchange`, and one that can't be finished ends with a closed connection.
  asio::awaitable<Result<Response>> send(Exchange& exchange, std::function<Result<List>()> select);

 private:
  explicit LargeRead(Context& context);
  // Returns when the client has had enough time to take one piece.
  asio::awaitable<void> wait_out_stall();
  // False if the client has left or stalled.
  asio::awaitable<bool> deliver(asio::awaitable<bool> write);
  // The last holder of an old state frees its rows, which takes too long for the loop.
  void drop_snapshot() { snapshot_ = nullptr; }
  void end_turn();

  async::BlockingWork& work_;
  std::shared_ptr<ReadPool::Turns> turns_;  // null once the turn has ended
  Result<std::shared_ptr<const store::View>> snapshot_;
  std::chrono::milliseconds stalled_{0};  // for how long the client has been waited for, in all
};

}  // namespace skep::api
