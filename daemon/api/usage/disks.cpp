// Measures this node's disks. As in `df`, the blocks that are reserved for root are neither used nor
// free.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/usage/disks.hpp"

#include <filesystem>

#include "daemon/base/async/within.hpp"

namespace skep::api {

asio::awaitable<Disks> measure_disks(Context& context) {
  constexpr std::chrono::seconds kRuntimeWaitMax{1};
  Disks disks;
  std::filesystem::space_info data{};
  const auto measure = [&data, folder = context.options.data_dir] {
    data = std::filesystem::space(folder);
    return Status();
  };
  if (co_await context.kernel_reads.run(measure)) {
    disks["data"] = {static_cast<int64_t>(data.capacity - data.free),
                     static_cast<int64_t>(data.available)};
  }
  const auto space = co_await async::within(kRuntimeWaitMax, context.images.content().space());
  if (space && *space) disks["images"] = **space;
  co_return disks;
}

}  // namespace skep::api
