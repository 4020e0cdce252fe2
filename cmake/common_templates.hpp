// Uses the library templates that most modules use, so that a precompiled header holds them already
// instantiated (see headers.cmake). Nothing calls these functions, and no source includes this file.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <nlohmann/json.hpp>
#include <string>

namespace skep::common_templates {

template <class Json>
std::string use_json(const std::string& text) {
  const Json parsed = Json::parse(text);
  Json made = {{"number", 1}, {"text", text}, {"flag", true}};
  made[text].push_back(Json::parse(std::string_view(text)));
  for (const auto& [key, value] : parsed.items()) made.erase(key);
  return made == parsed ? made.dump() : made.at(text).template get<std::string>();
}

inline std::string use_both_kinds_of_json() {
  return use_json<nlohmann::json>("") + use_json<nlohmann::ordered_json>("");
}

#ifdef BOOST_ASIO_CO_SPAWN_HPP
inline boost::asio::awaitable<void> use_coroutines(boost::asio::io_context& loop) {
  boost::asio::steady_timer timer(loop);
  co_await timer.async_wait(boost::asio::as_tuple(boost::asio::use_awaitable));
  co_await boost::asio::co_spawn(loop, use_coroutines(loop), boost::asio::use_awaitable);
}
#endif

}  // namespace skep::common_templates
