// skep-address: the companion (daemon/base/companion.hpp) that speaks ARP for a node's addresses. It outlives skepd,
// because the leader takes an address from a node whose skepd is dead, and that node must then let go of it.
//
// It ends when the node has no address on a LAN, or when its socket's file is removed or replaced. Nothing is sent
// through that socket; skepd only learns from it that the companion has ended.
// SPDX-License-Identifier: Apache-2.0
#include <filesystem>
#include <thread>

#include "daemon/base/companion.hpp"
#include "features/address/companion/speaker.hpp"
#include "sdk/os/files.hpp"

int main(int argc, char** argv) {
  const std::string path = skep::base::companion_path(argc, argv);
  const std::string own_socket = skep::os::file_identity(path);
  skep::base::become_companion();
  skep::address::Speaker speaker(std::filesystem::path(path).parent_path());
  while (skep::os::file_identity(path) == own_socket && speaker.tick())
    std::this_thread::sleep_for(skep::address::kListenPeriod);
}
