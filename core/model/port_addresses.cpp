// Ports are matched by their text.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/port_addresses.hpp"

#include "core/model/networks.hpp"
#include "core/model/words.hpp"

namespace skep::model {

Result<std::vector<PortConfig>> addressed_host_ports(const ServiceSpec& spec) {
  std::vector<PortConfig> ports = host_ports_of(spec);
  const auto label = spec.labels.find(std::string(kAddressLabel));
  if (label == spec.labels.end()) return ports;
  const auto wrong = [&](const std::string& why) {
    return fail(ErrorKind::invalid, "Labels: label '" + label->first + "': " + why);
  };
  if (joins(spec.task, kHostNetwork))
    return wrong("on the host network, the program chooses its address");
  const std::vector<std::string> entries = split(label->second, ',');
  if (entries.size() > kHostPortsMax) return wrong("more than 256 entries");
  for (const std::string& entry : entries) {
    const std::vector<std::string> parts = split(entry, ':');
    const Ipv4 address = Ipv4::parse(parts[0]).value_or(Ipv4());
    if (parts.size() != 2 || !address) return wrong("expected entries such as 127.0.0.1:5432/tcp");
    bool matched = false;
    for (PortConfig& port : ports) {
      if (const std::string text = port_text(port.on_node());
          text != parts[1] && text != parts[1] + "/tcp")
        continue;
      if (port.address && port.address != address)
        return wrong("port " + parts[1] + " can have one address only");
      port.address = address;
      matched = true;
    }
    if (!matched) return wrong(parts[1].substr(0, 20) + " isn't published in host mode");
  }
  return ports;
}

}  // namespace skep::model
