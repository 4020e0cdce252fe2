// Pulls an image through containerd 2's transfer service, with a chosen folder of registries' settings.
//
// From 2.1 on, CRI takes a `config_path` with several folders, such as its default, for the name of one. It
// then ignores mirrors, private CAs and plain HTTP (containerd's issue 12808). The transfer service is what
// CRI calls there, and it lets the caller name the folder.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "runtime-containerd/config.hpp"
#include "runtime-containerd/pending.hpp"

namespace skep::containerd {

// The folder that a pull from `registry` must name; empty if CRI finds the settings by itself. Blocks.
std::string folder_for_transfer(Rpc& rpc, const Config& config, const std::string& registry);

// Stores and unpacks the image under its name and under its digest, as CRI does. `held` is the call
// `pull`, and has the login. Blocks until the pull or that call has ended.
RpcStatus pull_by_transfer(Rpc& rpc, const Config& config, PendingCall& held,
                           const std::string& reference, const std::string& folder,
                           const CallOptions& options);

}  // namespace skep::containerd
