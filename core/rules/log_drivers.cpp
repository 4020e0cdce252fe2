// Parses the options of log drivers. Each driver starts from its defaults, and one table says what
// each option changes.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/log_drivers.hpp"

#include <algorithm>
#include <chrono>

#include "core/base/text.hpp"
#include "core/base/units.hpp"
#include "core/base/url.hpp"
#include "core/templates/template.hpp"

namespace skep::model {
namespace {

constexpr templates::Budget kTagBudget{.steps = 2000, .output_bytes = 1024};
constexpr size_t kLogOptionBytesMax = 4096;
constexpr size_t kSocketPathMax = 107;
constexpr int64_t kLogBufferDefault = 1 << 20;
constexpr int64_t kSyslogPort = 514;
constexpr int64_t kFluentdPort = 24224;
// How often the host name of a UDP log server is resolved again. This must be periodic, because a
// UDP sender gets no error when the server's address changes.
constexpr int64_t kDatagramLookupMs = 60'000;
// The syslog facilities by number. The blank entries have no common name.
constexpr std::array<std::string_view, 24> kFacilities = {
    "kern",   "user",   "mail",     "daemon", "auth",   "syslog", "lpr",    "news",
    "uucp",   "cron",   "authpriv", "ftp",    "",       "",       "",       "",
    "local0", "local1", "local2",   "local3", "local4", "local5", "local6", "local7"};

using OptionText = const std::string&;

// Returns the error "is not WHAT". The caller prefixes it with "NAME is 'VALUE', which ".
Status is_not(std::string_view what) {
  return fail(ErrorKind::invalid, "is not " + std::string(what));
}

Status read_amount(OptionText text, int64_t& into) {
  into = parse_size(text).value_or(0);
  return into > 0 ? Status() : is_not("a size or number above zero");
}

Status read_number(std::string_view text, int64_t most, int64_t& into) {
  into = parse_number<int64_t>(text).value_or(-1);
  const bool good = into >= 0 && into <= most;
  return good ? Status() : is_not("a number from 0 to " + std::to_string(most));
}

Status read_switch(OptionText text, bool& into) {
  into = text == "true" || text == "True" || text == "TRUE" || text == "1";
  const bool off = text == "false" || text == "False" || text == "FALSE" || text == "0";
  return into || off ? Status() : is_not("true or false");
}

Status read_pause(OptionText text, int64_t& into_ms) {
  const Nanoseconds length = parse_duration(text).value_or(Nanoseconds(0));
  into_ms = std::chrono::duration_cast<std::chrono::milliseconds>(length).count();
  return into_ms >= 1 && length <= std::chrono::hours(24) ? Status()
                                                          : is_not("a duration from 1ms to 24h");
}

Status read_text(OptionText text, std::string& into) {
  into = text;
  return {};
}

Status read_path(OptionText text, std::string& into) {
  into = text;
  return text.starts_with('/') ? Status() : is_not("an absolute path");
}

Status read_names(std::string_view text, LogAttributes& into) {
  while (!text.empty()) {
    const size_t comma = std::min(text.find(','), text.size());
    into.names.emplace_back(text.substr(0, comma));
    text.remove_prefix(std::min(comma + 1, text.size()));
  }
  return {};
}

// Parses a log server's address: "tcp://HOST[:PORT]" or "unix://PATH". fluentd needs no scheme.
Status read_server_address(OptionText text, LogSettings& settings) {
  LogServer& server = *settings.server;
  const bool is_syslog = server.protocol == "syslog";
  const Status wrong =
      is_not(is_syslog ? "udp://HOST[:PORT], tcp://..., tcp+tls://... or unix://PATH"
                       : "HOST[:PORT], tcp://..., tls://... or unix://PATH");
  const std::optional<Url> url = parse_url(text, is_syslog ? "" : "tcp");
  if (!url || url->has_login || url->port == 0) return wrong;
  const std::string& scheme = url->scheme;
  if (scheme == "unix" || (scheme == "unixgram" && is_syslog)) {
    server.transport = "unix";
    server.host = url->server + url->target;
    server.port = 0;
    return server.host.starts_with('/') && server.host.size() <= kSocketPathMax ? Status() : wrong;
  }
  const bool is_tls = scheme == (is_syslog ? "tcp+tls" : "tls");
  if (!is_tls && scheme != "tcp" && !(scheme == "udp" && is_syslog)) return wrong;
  server.transport = is_tls ? "tls" : scheme;
  if (scheme == "udp") server.reconnect_ms = kDatagramLookupMs;
  server.port = url->port.value_or(is_syslog ? kSyslogPort : kFluentdPort);
  server.host = url->host.empty() ? "127.0.0.1" : url->host;
  return url->target.empty() && server.host.find(' ') == server.host.npos ? Status() : wrong;
}

Status read_log_mode(OptionText text, LogSettings& settings) {
  settings.non_blocking = text == "non-blocking";
  return settings.non_blocking || text == "blocking" ? Status()
                                                     : is_not("blocking or non-blocking");
}

// Validates the option but ignores it: logs are always sent asynchronously (see
// service_warnings()).
Status read_async(OptionText text, LogSettings&) {
  bool is_async = false;
  return read_switch(text, is_async);
}

Status read_buffer(OptionText text, LogSettings& settings) {
  int64_t bytes = 0;
  SKEP_TRY(read_amount(text, bytes));
  settings.buffer_bytes = std::max(settings.buffer_bytes, bytes);
  return {};
}

Status read_facility(OptionText text, LogSettings& settings) {
  int64_t& facility = settings.server->facility;
  facility = std::ranges::find(kFacilities, text) - kFacilities.begin();
  if (facility < std::ssize(kFacilities) || read_number(text, 23, facility)) return {};
  return is_not("a facility such as daemon, local0 or 16");
}

Status read_syslog_format(OptionText text, LogSettings& settings) {
  settings.server->format = text;
  if (text == "rfc3164" || text == "rfc5424" || text == "rfc5424micro") return {};
  return is_not("rfc3164, rfc5424 or rfc5424micro");
}

struct LogOption {
  std::string_view name;
  std::string_view drivers;  // the drivers that have this option; empty: all
  Status (*read)(OptionText, LogSettings&);
};

// Makes the LogOption::read function for an option that sets one member of LogSettings.
#define SKEP_SETS(read, member) [](OptionText text, LogSettings& s) { return read(text, s.member); }

constexpr LogOption kLogOptionTable[] = {
    {"max-size", "", SKEP_SETS(read_amount, max_bytes)},
    {"max-file", "", SKEP_SETS(read_amount, max_files)},
    {"cache-max-size", "fluentd journald syslog", SKEP_SETS(read_amount, max_bytes)},
    {"cache-max-file", "fluentd journald syslog", SKEP_SETS(read_amount, max_files)},
    {"compress", "json-file local none", SKEP_SETS(read_switch, compress)},
    {"mode", "", &read_log_mode},
    {"max-buffer-size", "", &read_buffer},
    {"tag", "", SKEP_SETS(read_text, tag)},
    {"labels", "", SKEP_SETS(read_names, labels)},
    {"labels-regex", "", SKEP_SETS(read_text, labels.pattern)},
    {"env", "", SKEP_SETS(read_names, env)},
    {"env-regex", "", SKEP_SETS(read_text, env.pattern)},
    {"syslog-address", "syslog", &read_server_address},
    {"syslog-facility", "syslog", &read_facility},
    {"syslog-format", "syslog", &read_syslog_format},
    {"syslog-tls-ca-cert", "syslog", SKEP_SETS(read_path, server->ca_file)},
    {"syslog-tls-cert", "syslog", SKEP_SETS(read_path, server->certificate_file)},
    {"syslog-tls-key", "syslog", SKEP_SETS(read_path, server->key_file)},
    {"syslog-tls-skip-verify", "syslog", SKEP_SETS(read_switch, server->skip_verify)},
    {"fluentd-address", "fluentd", &read_server_address},
    {"fluentd-async", "fluentd", &read_async},
    {"fluentd-async-connect", "fluentd", &read_async},
    {"fluentd-async-reconnect-interval", "fluentd", SKEP_SETS(read_pause, server->reconnect_ms)},
    {"fluentd-buffer-limit", "fluentd", &read_buffer},
    {"fluentd-retry-wait", "fluentd", SKEP_SETS(read_pause, server->retry_ms)},
    {"fluentd-max-retries", "fluentd",
     [](OptionText text, LogSettings& s) {
       return read_number(text, INT64_MAX, s.server->retries_max);
     }},
    {"fluentd-request-ack", "fluentd", SKEP_SETS(read_switch, server->acknowledged)},
    {"fluentd-sub-second-precision", "fluentd", SKEP_SETS(read_switch, server->sub_second)},
};

#undef SKEP_SETS

LogSettings defaults_of_driver(const std::string& name) {
  LogSettings settings;
  settings.discard = name == "none";
  if (name == "local") {
    settings.max_bytes = 20 << 20;
    settings.max_files = 5;
    settings.compress = true;
  } else if (name == "journald") {
    settings.server = LogServer{name, "unix", "/run/systemd/journal/socket"};
  } else if (name == "syslog") {
    settings.server = LogServer{name, "unix", "/dev/log"};
    settings.server->facility = 3;
  } else if (name == "fluentd") {
    settings.server = LogServer{name, "tcp", "127.0.0.1", kFluentdPort};
  }
  return settings;
}

Status read_log_option(const std::string& driver, const std::string& name, OptionText text,
                       LogSettings& settings) {
  const auto* option = std::ranges::find(kLogOptionTable, name, &LogOption::name);
  if (option == std::end(kLogOptionTable) ||
      (!option->drivers.empty() && option->drivers.find(driver) == std::string_view::npos)) {
    return fail(ErrorKind::invalid, "unknown log opt '" + name + "' for " + driver + " log driver");
  }
  if (text.size() > kLogOptionBytesMax) {
    return fail(ErrorKind::invalid, name + " must be at most 4096 bytes");
  }
  if (text.empty()) return {};  // as from an unset variable in a stack file
  const Status read = option->read(text, settings);
  if (read) return {};
  return fail(ErrorKind::invalid, name + " is '" + text + "', which " + read.error().message);
}

// Checks that the log options are consistent with each other.
Status check_log_options(const LogDriver& driver, const LogSettings& settings) {
  if (driver.options.contains("max-buffer-size") && !settings.non_blocking) {
    return fail(ErrorKind::invalid, "max-buffer-size needs mode=non-blocking");
  }
  const LogServer server = settings.server.value_or(LogServer());
  const bool tunes_tls = server.skip_verify || !(server.ca_file + server.key_file).empty();
  if (tunes_tls && server.transport != "tls") {
    return fail(ErrorKind::invalid, "the options for TLS need a tcp+tls:// address");
  }
  if (server.certificate_file.empty() != server.key_file.empty()) {
    return fail(ErrorKind::invalid, "syslog-tls-cert and syslog-tls-key need each other");
  }
  if (settings.tag.empty()) return {};
  const std::string id(64, 'a');
  const LogTagFacts some{id, "service.1." + id.substr(0, 25), "example.com/team/image:1",
                         "sha256:" + id, "node"};
  const Result<std::string> tried = expand_log_tag(settings.tag, some);
  return tried ? Status() : Status(fail(tried.error().within("tag")));
}

}  // namespace

Result<LogSettings> log_settings(const LogDriver& driver) {
  const std::string name = driver.name.empty() ? kDefaultLogDriver : driver.name;
  if (std::find(kLogDrivers.begin(), kLogDrivers.end(), name) == kLogDrivers.end()) {
    std::string all;
    for (const char* known : kLogDrivers) append_item(all, ", ", known);
    return fail(ErrorKind::invalid,
                "Name: logger: no log driver named '" + name + "' is registered; skep has " + all);
  }
  LogSettings settings = defaults_of_driver(name);
  Status good;
  for (const auto& [option, text] : driver.options) {
    if (good) good = read_log_option(name, option, text, settings);
  }
  if (good) good = check_log_options(driver, settings);
  if (!good) return fail(good.error().within("Options"));
  if (settings.non_blocking && settings.buffer_bytes == 0)
    settings.buffer_bytes = kLogBufferDefault;
  return settings;
}

bool is_chosen(const std::optional<LogDriver>& driver) {
  return driver && *driver != LogDriver();
}

LogDriver log_driver_of(const TaskSpec& task) {
  LogDriver driver =
      is_chosen(task.log_driver) ? *task.log_driver : task.cluster_log_driver.value_or(LogDriver());
  if (driver.name.empty()) driver.name = kDefaultLogDriver;
  return driver;
}

Result<std::string> expand_log_tag(const std::string& tag, const LogTagFacts& facts) {
  using templates::Object;
  using templates::Value;
  const std::string digest = facts.image_id.substr(facts.image_id.find(':') + 1);
  // With loose_map, the log tag's template may refer to a missing label. That is needed because the
  // template is validated before the image's labels are known.
  Object labels{Object::Kind::loose_map, {facts.labels.begin(), facts.labels.end()}};
  Object all;
  all.members = {{"ID", facts.id.substr(0, 12)},
                 {"FullID", facts.id},
                 {"Name", facts.name},
                 {"ImageID", digest.substr(0, 12)},
                 {"ImageFullID", facts.image_id},
                 {"ImageName", facts.image},
                 {"DaemonName", "docker"},  // filters on log servers look for it
                 {"Hostname", facts.hostname},
                 {"ContainerID", facts.id},
                 {"ContainerName", "/" + facts.name},
                 {"ContainerImageID", facts.image_id},
                 {"ContainerImageName", facts.image},
                 {"ContainerLabels", Value(std::move(labels))},
                 {"ContainerEnv", Value(templates::List(facts.env.begin(), facts.env.end()))}};
  templates::Budget budget = kTagBudget;
  return templates::expand(tag, Value(std::move(all)), templates::format_functions(), budget);
}

}  // namespace skep::model
