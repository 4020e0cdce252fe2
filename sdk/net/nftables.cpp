// Runs nftables commands through libnftables. Reading a buffer of libnftables also empties it, so
// the errors are read after every command.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/net/nftables.hpp"

#include <nftables/libnftables.h>
#include <unistd.h>

#include <condition_variable>
#include <csignal>
#include <cstdio>
#include <deque>
#include <future>
#include <mutex>
#include <thread>

#include "skep/cpp/driver.hpp"

namespace skep::net {
namespace {

// Serializes libnftables calls in the process. All its contexts share one unguarded cache of
// interfaces, so two calls at once corrupt the heap. Separate driver libraries can't share a mutex
// variable, so they borrow libc's recursive lock on stdin, which no other code needs.
struct LibraryLock {
  LibraryLock() { ::flockfile(stdin); }
  LibraryLock(const LibraryLock&) = delete;
  ~LibraryLock() { ::funlockfile(stdin); }
};

// Frees libnftables' cache by running an invalid command, which is the only way. The cache takes
// half a megabyte for each table, and is useless because the tables are read again anyway.
void drop_cache(nft_ctx* context) {
  nft_run_cmd_from_buffer(context, "?");
  static_cast<void>(nft_ctx_get_error_buffer(context));
}

}  // namespace

// libnftables waits for its socket with select(), which aborts the process for a descriptor above
// 1023. To keep descriptor numbers low, this class runs a libnftables context on a thread with its
// own, initially empty file descriptor table. That thread inherits the network namespace of the
// thread that creates it.
class Nftables::Context {
 public:
  ~Context() {
    if (context_ != nullptr) call([](nft_ctx* context) { nft_ctx_free(context); });
  }

  // Runs `job` on this context's own thread, waits for it, and rethrows any exception.
  template <class Job>
  void call(Job job) {
    std::packaged_task<void()> task([this, &job] {
      const LibraryLock lock;
      job(context_);
    });
    std::future<void> done = task.get_future();
    {
      const std::scoped_lock lock(mutex_);
      tasks_.push_back(std::move(task));
    }
    arrived_.notify_one();
    done.get();
  }

 private:
  void serve(const std::stop_token& stop) {
    sigset_t all;  // the process's handlers would use descriptors that this thread lacks
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, nullptr);
    std::unique_lock lock(mutex_);
    while (arrived_.wait(lock, stop, [this] { return !tasks_.empty(); })) {
      tasks_.front()();
      tasks_.pop_front();
    }
  }

  nft_ctx* context_ = nullptr;
  std::mutex mutex_;
  std::condition_variable_any arrived_;
  std::deque<std::packaged_task<void()>> tasks_;
  std::jthread thread_{[this](const std::stop_token& stop) { serve(stop); }};
};

Nftables::Nftables() : context_(std::make_unique<Context>()) {
  context_->call([](nft_ctx*& context) {
    if (::close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_UNSHARE) != 0)
      throw sdk::Failure(SKEP_E_INTERNAL, "close_range(2) failed; it needs Linux 5.9 or newer");
    context = nft_ctx_new(NFT_CTX_DEFAULT);
    if (!context || nft_ctx_buffer_output(context) != 0 || nft_ctx_buffer_error(context) != 0)
      throw sdk::Failure(SKEP_E_INTERNAL, "libnftables can't be set up");
  });
}

Nftables::~Nftables() = default;

void Nftables::run(const std::string& commands) {
  context_->call([&](nft_ctx* context) {
    const int result = nft_run_cmd_from_buffer(context, commands.c_str());
    const std::string reason = nft_ctx_get_error_buffer(context);
    drop_cache(context);
    if (result != 0) {
      throw sdk::Failure(SKEP_E_UNAVAILABLE,
                         "nftables refused the rules: " + reason.substr(0, reason.find('\n')));
    }
  });
}

std::string Nftables::list(const std::string& object) {
  return list_with(object, 0);
}

std::string Nftables::list_json(const std::string& object) {
  return list_with(object, NFT_CTX_OUTPUT_JSON);
}

std::string Nftables::list_with(const std::string& object, unsigned output_flags) {
  std::string text;
  context_->call([&](nft_ctx* context) {
    nft_ctx_output_set_flags(context, output_flags);
    const int result = nft_run_cmd_from_buffer(context, ("list " + object).c_str());
    text = nft_ctx_get_output_buffer(context);
    nft_ctx_output_set_flags(context, 0);
    drop_cache(context);
    if (result != 0) text.clear();
  });
  return text;
}

}  // namespace skep::net
