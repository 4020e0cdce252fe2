// Helpers for code that builds netlink requests: smart pointers for libnl's objects, and functions
// that throw libnl's errors as sdk::Failure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <netlink/errno.h>
#include <netlink/netlink.h>
#include <netlink/route/addr.h>
#include <netlink/route/link.h>
#include <netlink/route/route.h>

#include <array>
#include <memory>
#include <string>
#include <string_view>

#include "skep/cpp/driver.hpp"

namespace skep::net {

using sdk::Failure;

template <auto Free>
struct Freer {
  template <class T>
  void operator()(T* object) const {
    Free(object);
  }
};
using Link = std::unique_ptr<rtnl_link, Freer<rtnl_link_put>>;
using Address = std::unique_ptr<nl_addr, Freer<nl_addr_put>>;
using LinkAddress = std::unique_ptr<rtnl_addr, Freer<rtnl_addr_put>>;
using Route = std::unique_ptr<rtnl_route, Freer<rtnl_route_put>>;
using Cache = std::unique_ptr<nl_cache, Freer<nl_cache_free>>;

[[noreturn]] inline void throw_failure(const std::string& what, int error) {
  skep_status code = SKEP_E_INTERNAL;
  if (-error == NLE_PERM) code = SKEP_E_DENIED;
  if (-error == NLE_EXIST) code = SKEP_E_EXISTS;
  if (-error == NLE_NODEV || -error == NLE_OBJ_NOTFOUND) code = SKEP_E_NOTFOUND;
  throw Failure(code, what + ": " + nl_geterror(error));
}

// Throws if a libnl call has failed. The message is built only then, so a successful request can't
// fail by running out of memory here.
inline void require(int result, std::string_view what, std::string_view subject = {}) {
  if (result < 0) throw_failure(std::string(what) + std::string(subject), result);
}

template <class T>
T checked(T object) {
  if (!object) throw Failure(SKEP_E_INTERNAL, "no memory for a netlink request");
  return object;
}

inline bool absent(int error) {
  return -error == NLE_NODEV || -error == NLE_OBJ_NOTFOUND;
}

inline Address parse(const std::string& text, int family) {
  nl_addr* address = nullptr;
  require(nl_addr_parse(text.c_str(), family, &address), "the address ", text);
  return Address(address);
}

inline std::string text_of(const nl_addr* address) {
  std::array<char, 64> buffer{};
  return nl_addr2str(address, buffer.data(), buffer.size());
}

// Visits the objects of a cache, which are of the type `Object`, and frees the cache.
template <class Object, class Visit>
void consume(nl_cache* cache, Visit visit) {
  const Cache owner(cache);
  for (nl_object* at = nl_cache_get_first(cache); at != nullptr; at = nl_cache_get_next(at)) {
    visit(reinterpret_cast<Object*>(at));
  }
}

}  // namespace skep::net
