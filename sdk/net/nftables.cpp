// Reading a buffer of libnftables also empties it, so the errors are read after every command.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/net/nftables.hpp"

#include <nftables/libnftables.h>

#include <cstdio>

#include "skep/cpp/driver.hpp"

namespace skep::net {
namespace {

// All contexts of a process share one unguarded cache of interfaces, so two calls at once corrupt the
// heap. Drivers share no variable with each other. So the lock is one of the C library's that nobody
// else needs. It is recursive.
struct LibraryLock {
  LibraryLock() { ::flockfile(stdin); }
  LibraryLock(const LibraryLock&) = delete;
  ~LibraryLock() { ::funlockfile(stdin); }
};

void free_context(nft_ctx* context) {
  const LibraryLock lock;
  nft_ctx_free(context);
}

// A context keeps half a megabyte for each table that it has read, and reads it again anyway. Only
// a command that fails makes it free that.
void drop_cache(nft_ctx* context) {
  nft_run_cmd_from_buffer(context, "?");
  static_cast<void>(nft_ctx_get_error_buffer(context));
}

}  // namespace

Nftables::Nftables() : context_(nullptr, &free_context) {
  const LibraryLock lock;
  context_.reset(nft_ctx_new(NFT_CTX_DEFAULT));
  if (!context_ || nft_ctx_buffer_output(context_.get()) != 0 ||
      nft_ctx_buffer_error(context_.get()) != 0) {
    throw sdk::Failure(SKEP_E_INTERNAL, "libnftables can't be set up");
  }
}

void Nftables::run(const std::string& commands) {
  const LibraryLock lock;
  const int result = nft_run_cmd_from_buffer(context_.get(), commands.c_str());
  const std::string reason = nft_ctx_get_error_buffer(context_.get());
  drop_cache(context_.get());
  if (result != 0) {
    throw sdk::Failure(SKEP_E_UNAVAILABLE,
                       "nftables refused the rules: " + reason.substr(0, reason.find('\n')));
  }
}

std::string Nftables::list(const std::string& object) {
  const LibraryLock lock;
  const int result = nft_run_cmd_from_buffer(context_.get(), ("list " + object).c_str());
  std::string text = nft_ctx_get_output_buffer(context_.get());
  drop_cache(context_.get());
  return result == 0 ? text : std::string();
}

}  // namespace skep::net
