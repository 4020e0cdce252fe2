// Runs expensive API reads, such as listing all tasks, on worker threads. A list is printed in
// chunks that are queued separately, so that one long list doesn't block other requests.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/large_read.hpp"

#include <boost/asio/experimental/awaitable_operators.hpp>
#include <optional>

#include <utility>
#include "core/store/scoped_view.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"

namespace skep::api {
namespace {

// Two threads, so that a slow `skep net trace` in a large cluster doesn't hold up list requests.
constexpr size_t kReadThreads = 2;
// Lists are sent in pieces of this size. A piece fits into a socket's buffer, so the client can
// read it while the next is printed.
constexpr size_t kListPieceBytes = 128 << 10;
constexpr std::chrono::seconds kStallMaxWhenBusy{3};
constexpr std::chrono::seconds kStallMax{60};
constexpr std::chrono::milliseconds kStallStep{50};

// Prints a list piece by piece.
class Pieces {
 public:
  explicit Pieces(List list) : list_(std::move(list)) {}

  bool finished() const { return !list_.print_row; }

  // Returns the next piece of the list's JSON text. When it returns the last piece, it also frees
  // the list's elements. Requires: !finished().
  std::string next() {
    std::string piece(printed_ == 0 ? list_.opening : "");
    for (; printed_ < list_.size && piece.size() < kListPieceBytes; ++printed_) {
      if (printed_ > 0) piece += ',';
      piece += list_.print_row(printed_);
    }
    if (printed_ < list_.size) return piece;
    list_.print_row = nullptr;
    piece += list_.closing;
    return piece;
  }

 private:
  List list_;
  size_t printed_ = 0;
};

}  // namespace

struct ReadPool::Permits {
  // Counts a caller as waiting, until its read begins or is cancelled.
  struct Waiter {
    explicit Waiter(Permits& all) : count(++all.waiting) {}
    ~Waiter() { --count; }
    size_t& count;
  };

  explicit Permits(asio::any_io_executor loop) : freed(std::move(loop)) {}

  // Reads that overlap share a snapshot while the store is unchanged: copying a large store takes
  // milliseconds.
  std::shared_ptr<const store::View> snapshot_of(const store::Store& store) {
    std::shared_ptr<const store::View> view;
    if (std::exchange(last_index, store.applied_index()) == store.applied_index())
      view = last.lock();
    // An unchanged raft log index doesn't prove that the cached snapshot is current: this node may
    // have joined another cluster whose log is at the same index. So compare the cluster too.
    if (!view || view->cluster() != store.cluster()) last = view = store.snapshot();
    return view;
  }

  std::weak_ptr<const store::View> last;
  uint64_t last_index = 0;
  size_t taken = 0;
  size_t waiting = 0;
  async::Signal freed;
};

ReadPool::ReadPool(asio::any_io_executor loop)
    : permits_(std::make_shared<Permits>(std::move(loop))), work_(kReadThreads) {}

asio::awaitable<LargeRead> LargeRead::begin(Context& context) {
  const std::shared_ptr<ReadPool::Permits> permits = context.reads.permits_;
  const ReadPool::Permits::Waiter waiter(*permits);
  while (permits->taken == ReadPool::kPermitsMax) co_await permits->freed.changed();
  co_return LargeRead(context);
}

LargeRead::LargeRead(Context& context)
    : work_(context.reads.work_), permits_(context.reads.permits_) {
  snapshot_ = need_whole_store(context).map([&](auto) {
    whole_ = permits_->snapshot_of(*context.control.store());
    return context.scope ? store::scoped_view(whole_, context.scope) : whole_;
  });
  ++permits_->taken;
}

LargeRead::~LargeRead() {
  return_permit();
}

void LargeRead::return_permit() {
  if (!permits_) return;
  --permits_->taken;
  permits_->freed.notify();
  permits_.reset();
}

Result<const store::View*> LargeRead::store() const {
  if (!snapshot_) return fail(snapshot_.error());
  return snapshot_->get();
}

asio::awaitable<Status> LargeRead::run(std::function<Status()> work) {
  const auto work_and_drop = [&] {
    Status outcome = work();
    drop_snapshot();
    return outcome;
  };
  const Status outcome = co_await work_.run(work_and_drop);
  return_permit();
  co_return outcome;
}

Answer LargeRead::send(Exchange& exchange, std::function<Result<List>()> select) {
  std::optional<Pieces> pieces;
  std::string piece;
  const auto print_piece = [&]() -> Status {
    if (!pieces) {
      SKEP_TRY_ASSIGN(List list, select());
      pieces.emplace(std::move(list));
    }
    piece = pieces->next();
    if (pieces->finished()) drop_snapshot();
    return {};
  };
  SKEP_CO_TRY(co_await work_.run(print_piece));
  if (pieces->finished()) co_return Response::json(std::move(piece));

  bool going = co_await deliver(exchange.begin_stream(200, "application/json"));
  while (going) {
    if (!co_await deliver(exchange.write(std::move(piece)))) break;
    if (pieces->finished()) co_return Response::sent();
    const Status printed = co_await work_.run(print_piece);
    if (!printed) base::log_error("api", "a list was cut off: " + printed.error().message);
    going = printed.has_value();
  }
  exchange.abort();
  const auto drop_rows = [&] {
    pieces.reset();
    return Status();
  };
  SKEP_CO_TRY(co_await run(drop_rows));
  co_return Response::sent();
}

Answer LargeRead::send_selected(Context& context, const Request& request, Exchange& exchange,
                                Select select) {
  LargeRead read = co_await begin(context);
  SKEP_CO_TRY_ASSIGN(const auto* view, read.store());
  const auto select_rows = [&] { return select(*view, request); };
  co_return co_await read.send(exchange, select_rows);
}

asio::awaitable<void> LargeRead::wait_out_stall() {
  for (const auto end = stalled_ + kStallMax; stalled_ < end;) {
    co_await async::sleep_for(kStallStep);
    stalled_ += kStallStep;
    if (permits_->waiting > 0 && stalled_ >= kStallMaxWhenBusy) break;
  }
}

asio::awaitable<bool> LargeRead::deliver(asio::awaitable<bool> write) {
  using namespace asio::experimental::awaitable_operators;
  const auto first = co_await (std::move(write) || wait_out_stall());
  if (first.index() == 0) co_return std::get<0>(first);
  base::log_warning("api", "closed the connection of a client that read a list too slowly");
  co_return false;
}

}  // namespace skep::api
