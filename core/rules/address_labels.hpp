// The labels of a node that features/address reads.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

namespace skep::model {

// Node label: What the provider of a floating [address](addresses.md) calls this server. The default is the node's name.
// Example: skep.provider-id=web-1
inline constexpr std::string_view kProviderIdLabel = "skep.provider-id";
// Node label: The IPv4 address that the node gets in the DNS records of an [address](addresses.md). The default is the
// node's own, if that is public.
// Example: skep.public-ip=203.0.113.7
inline constexpr std::string_view kPublicIpLabel = "skep.public-ip";

}  // namespace skep::model
