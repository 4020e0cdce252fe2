// Boost.URL is strict, so it gets only the part that names the server, and that escaped once.
// These parts of it do no I/O, and only this file of the core may include them.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/url.hpp"

#include <boost/url/authority_view.hpp>
#include <boost/url/encode.hpp>
#include <boost/url/rfc/pchars.hpp>
#include <boost/url/rfc/unreserved_chars.hpp>

#include "core/base/text.hpp"

namespace skep::model {

std::optional<Url> parse_url(std::string_view text, std::string_view default_scheme) {
  Url url;
  const size_t mark = text.find("://");
  url.scheme = mark == text.npos ? default_scheme : text.substr(0, mark);
  text.remove_prefix(mark == text.npos ? 0 : mark + 3);
  const std::string_view head = text.substr(0, text.find_first_of("/?#"));
  const std::string escaped = boost::urls::encode(head, boost::urls::pchars + "[]");
  const auto authority = boost::urls::parse_authority(escaped);
  if (!authority || url.scheme.empty()) return std::nullopt;
  url.has_login = authority->has_userinfo();
  url.server = authority->encoded_host().decode();
  url.host = authority->host_address();
  url.target = text.substr(head.size());
  if (authority->has_port()) {  // Boost 1.81 lets its number overflow
    url.server += ":" + std::string(authority->port());
    url.port = parse_number<uint16_t>(authority->port()).value_or(0);
  }
  return url;
}

std::string url_escape(std::string_view text) {
  return boost::urls::encode(text, boost::urls::unreserved_chars);
}

std::optional<std::string> url_unescape(std::string_view text, bool plus_is_space) {
  const auto checked = boost::urls::make_pct_string_view(text);
  boost::urls::encoding_opts options;
  options.space_as_plus = plus_is_space;
  return checked ? std::optional(checked->decode(options)) : std::nullopt;
}

}  // namespace skep::model
