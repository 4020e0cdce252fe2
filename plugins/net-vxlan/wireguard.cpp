// Configures WireGuard by the messages of <linux/wireguard.h>, or by the text protocol of
// wireguard-go.
// SPDX-License-Identifier: Apache-2.0
#include "wireguard.hpp"

#include <linux/wireguard.h>
#include <netinet/in.h>
#include <netlink/genl/ctrl.h>
#include <netlink/genl/genl.h>
#include <openssl/evp.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/utsname.h>

#include <cerrno>
#include <cstring>
#include <fstream>
#include <functional>
#include <memory>
#include <sstream>

#include "sdk/net/libnl.hpp"
#include "sdk/net/namespace_file.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/sockets.hpp"
#include "sdk/os/text.hpp"
#include "skep/cpp/driver.hpp"
#include "skep/cpp/network.hpp"

namespace skep::net_vxlan {
namespace {

KeyPair with_public_half(const std::string& name, const KeyBytes& secret) {
  KeyPair pair{name, secret};
  const std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)> key(
      EVP_PKEY_new_raw_private_key(EVP_PKEY_X25519, nullptr, secret.data(), secret.size()),
      &EVP_PKEY_free);
  size_t size = pair.shared.size();
  if (!key || EVP_PKEY_get_raw_public_key(key.get(), pair.shared.data(), &size) != 1)
    throw sdk::Failure(SKEP_E_INTERNAL, "OpenSSL can't make an X25519 key");
  return pair;
}

}  // namespace

std::string key_text(const KeyBytes& key) {
  constexpr const char* kDigits = "0123456789abcdef";
  std::string text;
  for (const uint8_t byte : key) text.append({kDigits[byte / 16], kDigits[byte % 16]});
  return text;
}

std::optional<KeyBytes> key_bytes(const std::string& text) {
  KeyBytes key = {};
  if (text.size() != 2 * key.size()) return std::nullopt;
  for (size_t at = 0; at < key.size(); ++at)
    key[at] = os::parse_number<uint8_t>(text.substr(2 * at, 2), 16).value_or(0);
  if (key_text(key) != text) return std::nullopt;
  return key;
}

// The file has the private key, a line feed, and the key's name.
std::optional<KeyPair> read_key_pair(const std::filesystem::path& file) {
  std::ifstream lines(file);
  std::string text;
  std::string name;
  std::getline(std::getline(lines, text), name, '\0');
  const std::optional<KeyBytes> secret = key_bytes(text);
  if (!secret) return std::nullopt;
  return with_public_half(name, *secret);
}

KeyPair new_key_pair(const std::filesystem::path& file, const std::string& name) {
  const auto must = [&](const os::Result<>& done) {
    if (done) return;
    const std::string reason = done.error().reason();
    throw sdk::Failure(SKEP_E_INTERNAL, "can't make the key " + file.string() + ": " + reason);
  };
  KeyBytes secret = {};
  if (getrandom(secret.data(), secret.size(), 0) != std::ssize(secret))
    must(os::cant("get", "random bytes"));
  // Clamp the key as WireGuard does (RFC 7748), or the drift check would read back a different key.
  secret.front() = static_cast<uint8_t>(secret.front() & 248);
  secret.back() = static_cast<uint8_t>((secret.back() & 127) | 64);
  must(os::replace_file(file, key_text(secret) + "\n" + name));
  return with_public_half(name, secret);
}

namespace {

using sdk::Ipv4Subnet;
using GenericSocket = std::unique_ptr<nl_sock, net::Freer<nl_socket_free>>;

constexpr const char* kWireGuardRequest = "a WireGuard request";
constexpr uint8_t kOneAddress = 32;  // bits of the prefix

GenericSocket generic_socket() {
  GenericSocket made(net::checked(nl_socket_alloc()));
  net::require(genl_connect(made.get()), "generic netlink");
  return made;
}

template <class Value>
void put_value(nl_msg* message, int attribute, const Value& value) {
  net::require(nla_put(message, attribute, sizeof value, &value), kWireGuardRequest);
}

void put_nested(nl_msg* message, int attribute, const std::function<void()>& fill) {
  nlattr* const nest = net::checked(nla_nest_start(message, attribute | NLA_F_NESTED));
  fill();
  net::require(nla_nest_end(message, nest), kWireGuardRequest);
}

// Finds a nested netlink attribute. Returns null if `nest` lacks it.
nlattr* child_of(nlattr* nest, int attribute) {
  return nla_find(static_cast<nlattr*>(nla_data(nest)), nla_len(nest), attribute);
}

// Copies a netlink attribute to `value`. Does nothing if `attribute` is null, which happens when a
// netlink dump repeats an entry without its settings.
template <class Value>
void take_value(const nlattr* attribute, Value& value) {
  nla_memcpy(&value, attribute, sizeof value);
}

void each_child(nlattr* list, const std::function<void(nlattr*)>& visit) {
  if (list == nullptr) return;
  int left = nla_len(list);
  for (auto* at = static_cast<nlattr*>(nla_data(list)); nla_ok(at, left); at = nla_next(at, &left))
    visit(at);
}

void take_peer(nlattr* entry, WireGuardSettings& settings) {
  KeyBytes key = {};
  take_value(child_of(entry, WGPEER_A_PUBLIC_KEY), key);
  WireGuardPeer& peer = settings.peers[key];
  take_value(child_of(entry, WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL), peer.keepalive_s);
  take_value(child_of(entry, WGPEER_A_LAST_HANDSHAKE_TIME), peer.handshake_s);  // only the seconds
  sockaddr_in endpoint = {};
  take_value(child_of(entry, WGPEER_A_ENDPOINT), endpoint);
  if (endpoint.sin_family == AF_INET) peer.endpoint = ntohl(endpoint.sin_addr.s_addr);
  each_child(child_of(entry, WGPEER_A_ALLOWEDIPS), [&](nlattr* range) {
    uint32_t address = 0;
    uint8_t prefix = 0;
    take_value(child_of(range, WGALLOWEDIP_A_IPADDR), address);
    take_value(child_of(range, WGALLOWEDIP_A_CIDR_MASK), prefix);
    peer.addresses.insert(prefix == kOneAddress ? ntohl(address) : 0);
  });
}

// A libnl callback that parses one message of a device's dump. No exception may pass through C.
int take_device(nl_msg* message, void* into) try {
  WireGuardSettings& settings = *static_cast<WireGuardSettings*>(into);
  const auto find = [&](int attribute) {
    return nlmsg_find_attr(nlmsg_hdr(message), sizeof(genlmsghdr), attribute);
  };
  take_value(find(WGDEVICE_A_PRIVATE_KEY), settings.secret);
  take_value(find(WGDEVICE_A_LISTEN_PORT), settings.port);
  each_child(find(WGDEVICE_A_PEERS), [&](nlattr* entry) { take_peer(entry, settings); });
  return NL_OK;
} catch (const std::bad_alloc&) {
  return -NLE_NOMEM;
}

class KernelWireGuard final : public WireGuard {
 public:
  KernelWireGuard(std::string name, int netns) : name_(std::move(name)) {
    net::in_namespace(netns, [this] { socket_ = generic_socket(); });
    family_ = genl_ctrl_resolve(socket_.get(), WG_GENL_NAME);
    net::require(family_, "looking for WireGuard");
  }

  WireGuardSettings read() override {
    WireGuardSettings settings;
    const std::unique_ptr<nl_cb, net::Freer<nl_cb_put>> reader(
        net::checked(nl_cb_alloc(NL_CB_DEFAULT)));
    nl_cb_set(reader.get(), NL_CB_VALID, NL_CB_CUSTOM, take_device, &settings);
    net::require(nl_send_auto(socket_.get(), start(WG_CMD_GET_DEVICE, NLM_F_DUMP).get()),
                 kWireGuardRequest);
    net::require(nl_recvmsgs(socket_.get(), reader.get()), "reading ", name_);
    return settings;
  }

  void set_own(const KeyBytes& secret, uint16_t port) override {
    change([&](nl_msg* message) {
      put_value(message, WGDEVICE_A_PRIVATE_KEY, secret);
      put_value(message, WGDEVICE_A_LISTEN_PORT, port);
    });
  }

  void set_peer(const KeyBytes& key, const WireGuardPeer& peer, uint16_t port) override {
    change_peer(key, [&](nl_msg* message) {
      put_value(message, WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL, peer.keepalive_s);
      sockaddr_in endpoint = {};
      endpoint.sin_family = AF_INET;
      endpoint.sin_port = htons(port);
      endpoint.sin_addr.s_addr = htonl(peer.endpoint);
      if (peer.endpoint != 0) put_value(message, WGPEER_A_ENDPOINT, endpoint);
      if (peer.addresses.empty()) return;
      put_value<uint32_t>(message, WGPEER_A_FLAGS, WGPEER_F_REPLACE_ALLOWEDIPS);
      put_nested(message, WGPEER_A_ALLOWEDIPS, [&] {
        for (const uint32_t address : peer.addresses) {
          put_nested(message, 0, [&] {
            put_value<uint16_t>(message, WGALLOWEDIP_A_FAMILY, AF_INET);
            put_value<uint32_t>(message, WGALLOWEDIP_A_IPADDR, htonl(address));
            put_value(message, WGALLOWEDIP_A_CIDR_MASK, kOneAddress);
          });
        }
      });
    });
  }

  void remove_peer(const KeyBytes& key) override {
    change_peer(key, [](nl_msg* message) {
      put_value<uint32_t>(message, WGPEER_A_FLAGS, WGPEER_F_REMOVE_ME);
    });
  }

 private:
  using Message = std::unique_ptr<nl_msg, net::Freer<nlmsg_free>>;
  using Fill = std::function<void(nl_msg*)>;

  Message start(uint8_t command, int flags) {
    Message message(net::checked(nlmsg_alloc()));
    net::checked(genlmsg_put(message.get(), NL_AUTO_PORT, NL_AUTO_SEQ, family_, 0, flags, command,
                             WG_GENL_VERSION));
    net::require(nla_put_string(message.get(), WGDEVICE_A_IFNAME, name_.c_str()),
                 kWireGuardRequest);
    return message;
  }

  void change(const Fill& fill) {
    Message message = start(WG_CMD_SET_DEVICE, 0);
    fill(message.get());
    net::require(nl_send_sync(socket_.get(), message.release()), "changing ", name_);
  }

  void change_peer(const KeyBytes& key, const Fill& fill) {
    change([&](nl_msg* message) {
      put_nested(message, WGDEVICE_A_PEERS, [&] {
        put_nested(message, 0, [&] {
          put_value(message, WGPEER_A_PUBLIC_KEY, key);
          fill(message);
        });
      });
    });
  }

  const std::string name_;
  GenericSocket socket_;
  int family_ = 0;
};

class ProcessWireGuard final : public WireGuard {
 public:
  explicit ProcessWireGuard(const std::string& name) : path_("/run/wireguard/" + name + ".sock") {}

  WireGuardSettings read() override {
    WireGuardSettings settings;
    WireGuardPeer none;
    WireGuardPeer* peer = &none;
    std::istringstream lines(ask("get=1\n"));
    for (std::string name, value; std::getline(std::getline(lines, name, '='), value);) {
      const KeyBytes key = key_bytes(value).value_or(KeyBytes());
      const uint32_t address =
          Ipv4Subnet::number_of(value.substr(0, value.find_first_of(":/"))).value_or(0);
      const int64_t number = os::parse_number<int64_t>(value).value_or(0);
      if (name == "private_key") settings.secret = key;
      if (name == "listen_port") settings.port = static_cast<uint16_t>(number);
      if (name == "public_key") peer = &settings.peers[key];
      if (name == "endpoint") peer->endpoint = address;
      if (name == "persistent_keepalive_interval")
        peer->keepalive_s = static_cast<uint16_t>(number);
      if (name == "last_handshake_time_sec") peer->handshake_s = number;
      if (name == "allowed_ip") peer->addresses.insert(value.ends_with("/32") ? address : 0);
    }
    return settings;
  }

  // Sends listen_port only if it differs. wireguard-go closes its socket whenever that is set, and
  // a local user could then bind the port.
  void set_own(const KeyBytes& secret, uint16_t port) override {
    const std::string move =
        read().port == port ? "" : "listen_port=" + std::to_string(port) + "\n";
    ask("set=1\nprivate_key=" + key_text(secret) + "\n" + move);
  }

  void set_peer(const KeyBytes& key, const WireGuardPeer& peer, uint16_t port) override {
    std::string lines = "set=1\npublic_key=" + key_text(key) + "\n";
    if (peer.endpoint != 0)
      lines += "endpoint=" + Ipv4Subnet::text_of(peer.endpoint) + ":" + std::to_string(port) + "\n";
    if (!peer.addresses.empty()) lines += "replace_allowed_ips=true\n";
    for (const uint32_t address : peer.addresses)
      lines += "allowed_ip=" + Ipv4Subnet::text_of(address) + "/32\n";
    ask(lines + "persistent_keepalive_interval=" + std::to_string(peer.keepalive_s) + "\n");
  }

  void remove_peer(const KeyBytes& key) override {
    ask("set=1\npublic_key=" + key_text(key) + "\nremove=true\n");
  }

 private:
  // Sends a request to wireguard-go and returns the reply. Each ends with an empty line, and the
  // reply's last line is its status.
  std::string ask(const std::string& lines) const {
    const auto must = [&](bool done) {
      if (!done) throw sdk::Failure(SKEP_E_UNAVAILABLE, "no answer from " + path_);
    };
    constexpr std::chrono::seconds kTimeout{2};
    const Descriptor stream = os::connect_unix(path_, SOCK_STREAM, kTimeout).value_or(Descriptor());
    must(stream.get() >= 0);
    const std::string request = lines + "\n";
    must(send(stream.get(), request.data(), request.size(), MSG_NOSIGNAL) == std::ssize(request));
    std::string reply;
    while (!reply.ends_with("\n\n")) {
      std::array<char, 4096> buffer = {};
      const ssize_t count = recv(stream.get(), buffer.data(), buffer.size(), 0);
      must(count > 0);
      reply.append(buffer.data(), static_cast<size_t>(count));
    }
    if (reply.ends_with("errno=0\n\n")) return reply;
    const bool in_use = reply.ends_with("errno=-" + std::to_string(EADDRINUSE) + "\n\n");
    throw sdk::Failure(in_use ? SKEP_E_EXISTS : SKEP_E_INTERNAL, path_ + " refused a request");
  }

  const std::string path_;
};

bool file_mentions(const std::filesystem::path& path, std::string_view word) {
  return os::read_or_empty(path).find(word) != std::string::npos;
}

}  // namespace

bool WireGuard::can_be_loaded() {
  if (std::filesystem::exists("/sys/module/wireguard")) return false;
  std::error_code missing;
  for (const char* folder : {"/etc/modprobe.d", "/lib/modprobe.d"}) {
    for (const auto& file : std::filesystem::directory_iterator(folder, missing)) {
      if (file_mentions(file.path(), "wireguard")) return false;
    }
  }
  utsname kernel = {};
  return uname(&kernel) == 0 && file_mentions("/proc/sys/kernel/modules_disabled", "0") &&
         file_mentions(std::string("/lib/modules/") + kernel.release + "/modules.dep",
                       "/wireguard.ko");
}

bool WireGuard::in_kernel() {
  return genl_ctrl_resolve(generic_socket().get(), WG_GENL_NAME) >= 0;
}

std::unique_ptr<WireGuard> WireGuard::open(const net::LinkInfo& link, int netns) {
  if (link.kind == "tun") return std::make_unique<ProcessWireGuard>(link.name);
  return std::make_unique<KernelWireGuard>(link.name, netns);
}

}  // namespace skep::net_vxlan
