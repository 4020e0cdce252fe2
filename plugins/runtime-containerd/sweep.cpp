// Runs the cleanup of orphans in containerd. If containerd isn't ready, retries in the background.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/sweep.hpp"

#include <chrono>
#include <exception>
#include <utility>

#include "skep/cpp/driver.hpp"

namespace skep::containerd {

using sdk::Failure;

namespace {
constexpr std::chrono::seconds kPollInterval{1};
}  // namespace

Sweep::Sweep(std::function<void(bool may_wait)> clean_up, std::function<bool()> answers,
             std::function<void(int, std::string)> log)
    : clean_up_(std::move(clean_up)), answers_(std::move(answers)), log_(std::move(log)) {}

Sweep::~Sweep() {
  stop();
  if (thread_.joinable()) thread_.join();
}

void Sweep::stop() {
  const std::lock_guard lock(mutex_);
  stopping_ = true;
  changed_.notify_all();
}

void Sweep::run() {
  has_run_ = true;
  try {
    return clean_up_(/*may_wait=*/false);
  } catch (const Failure& failure) {
    if (failure.code() != SKEP_E_UNAVAILABLE) throw;
    log_(SKEP_LOG_WARNING, std::string("orphans will be removed later: ") + failure.what());
  }
  defer();
}

void Sweep::repeat() {
  if (has_run_) defer();
}

void Sweep::defer() {
  const std::lock_guard lock(mutex_);
  if (stopping_ || owed_) return;
  if (thread_.joinable()) thread_.join();  // an earlier sweep's thread, already done
  thread_ = std::thread([this] { keep_trying(); });
  owed_ = true;
}

void Sweep::keep_trying() {
  std::unique_lock lock(mutex_);
  while (!changed_.wait_for(lock, kPollInterval, [this] { return stopping_; })) {
    lock.unlock();
    const bool over = answers_() && try_once();
    lock.lock();
    if (!over) continue;
    owed_ = false;
    return;
  }
}

bool Sweep::try_once() {
  try {
    clean_up_(/*may_wait=*/true);
    log_(SKEP_LOG_INFO, "orphans were removed");
  } catch (const Failure& failure) {
    if (failure.code() == SKEP_E_UNAVAILABLE) return false;
    log_(SKEP_LOG_ERROR, std::string("orphans can't be removed: ") + failure.what());
  } catch (const std::exception& other) {
    log_(SKEP_LOG_ERROR, std::string("orphans can't be removed: ") + other.what());
  }
  return true;
}

}  // namespace skep::containerd
