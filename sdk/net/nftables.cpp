// Reading a buffer of libnftables also empties it, so the errors are read after every command.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/net/nftables.hpp"

#include <nftables/libnftables.h>

#include "skep/cpp/driver.hpp"

namespace skep::net {
namespace {

// A context keeps half a megabyte for each table that it has read, and reads it again anyway. Only
// a command that fails makes it free that.
void drop_cache(nft_ctx* context) {
  nft_run_cmd_from_buffer(context, "?");
  static_cast<void>(nft_ctx_get_error_buffer(context));
}

}  // namespace

Nftables::Nftables() : context_(nft_ctx_new(NFT_CTX_DEFAULT), &nft_ctx_free) {
  if (!context_ || nft_ctx_buffer_output(context_.get()) != 0 ||
      nft_ctx_buffer_error(context_.get()) != 0) {
    throw sdk::Failure(SKEP_E_INTERNAL, "libnftables can't be set up");
  }
}

void Nftables::run(const std::string& commands) {
  const std::lock_guard lock(mutex_);
  const int result = nft_run_cmd_from_buffer(context_.get(), commands.c_str());
  const std::string reason = nft_ctx_get_error_buffer(context_.get());
  drop_cache(context_.get());
  if (result != 0) {
    throw sdk::Failure(SKEP_E_UNAVAILABLE,
                       "nftables refused the rules: " + reason.substr(0, reason.find('\n')));
  }
}

std::string Nftables::list(const std::string& object) {
  const std::lock_guard lock(mutex_);
  const int result = nft_run_cmd_from_buffer(context_.get(), ("list " + object).c_str());
  std::string text = nft_ctx_get_output_buffer(context_.get());
  drop_cache(context_.get());
  return result == 0 ? text : std::string();
}

}  // namespace skep::net
