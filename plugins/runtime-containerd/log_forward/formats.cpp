// Formats a log line for syslog, journald or fluentd. Their fields have Docker's names, which
// people's filters and dashboards use.
//
// syslog: RFC 3164 or 5424, one message to a line, or with its length in front over TLS (RFC 5425).
// journald: its native protocol. fluentd: the "message mode" of its forward protocol, in
// MessagePack.
// SPDX-License-Identifier: Apache-2.0
#include <cctype>
#include <nlohmann/json.hpp>

#include "runtime-containerd/log_forward/forward.hpp"

namespace skep::forward {
namespace {

using Fields = std::map<std::string, std::string>;

int severity_of(const Line& line) {
  return line.is_stderr ? 3 : 6;  // error, information
}

// RFC 3339 in UTC, with `digits` decimal places.
std::string utc_text(const timespec& time, size_t digits) {
  tm parts{};
  char text[32];
  strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", gmtime_r(&time.tv_sec, &parts));
  const std::string fraction = std::to_string(1'000'000'000 + time.tv_nsec).substr(1, digits);
  return text + (digits > 0 ? "." + fraction : "") + "Z";
}

std::string line_id(const Settings& settings, const Line& line) {
  return settings.container_id.substr(0, 12) + "-" + std::to_string(line.number);
}

std::string syslog_message(const Settings& settings, const Line& line) {
  if (line.text.empty()) return {};
  char host[256] = "";
  gethostname(host, sizeof host - 1);
  const std::string pid = std::to_string(getpid());
  const std::string& tag = settings.tag;
  const bool is_5424 = settings.format.starts_with("rfc5424");
  std::string out = "<" + std::to_string(settings.facility * 8 + severity_of(line)) + ">";
  if (is_5424) {
    out += "1 " + utc_text(line.time, settings.format == "rfc5424micro" ? 6 : 0) + " " + host +
           " " + tag + " " + pid + " " + tag + " - ";
  } else {
    tm parts{};
    char stamp[32];
    strftime(stamp, sizeof stamp, "%b %e %H:%M:%S ", localtime_r(&line.time.tv_sec, &parts));
    out += stamp + (settings.format.empty() ? "" : host + std::string(" "));
    out += tag + "[" + pid + "]: ";
  }
  out += line.text + "\n";
  return is_5424 && settings.transport == "tls" ? std::to_string(out.size()) + " " + out : out;
}

// Makes a valid journald field name: capitals, digits and underscores, with no leading underscore.
std::string journal_name(const std::string& name) {
  std::string out;
  for (const unsigned char c : name) {
    if (std::isalnum(c) || !out.empty()) {
      out += std::isalnum(c) ? static_cast<char>(std::toupper(c)) : '_';
    }
  }
  return out;
}

std::string journal_message(const Settings& settings, const Line& line) {
  Fields fields = {{"CONTAINER_ID", settings.container_id.substr(0, 12)},
                   {"CONTAINER_ID_FULL", settings.container_id},
                   {"CONTAINER_NAME", settings.container_name},
                   {"CONTAINER_TAG", settings.tag},
                   {"IMAGE_NAME", settings.image},
                   {"SYSLOG_IDENTIFIER", settings.tag}};
  for (const auto& [name, value] : settings.attrs) fields[journal_name(name)] = value;
  fields["MESSAGE"] = line.text;
  fields["PRIORITY"] = std::to_string(severity_of(line));
  fields["SYSLOG_TIMESTAMP"] = utc_text(line.time, 9);
  if (line.piece > 0) {
    fields["CONTAINER_PARTIAL_ID"] = line_id(settings, line);
    fields["CONTAINER_PARTIAL_ORDINAL"] = std::to_string(line.piece);
    fields["CONTAINER_PARTIAL_LAST"] = line.is_last ? "true" : "false";
    if (!line.is_last) fields["CONTAINER_PARTIAL_MESSAGE"] = "true";
  }
  std::string out;
  for (const auto& [name, value] : fields) {
    // journald's length-prefixed field format, in which a value may hold newlines.
    out += name + "\n";
    for (int shift = 0; shift < 64; shift += 8) {
      out += static_cast<char>(uint64_t{value.size()} >> shift);
    }
    out += value + "\n";
  }
  return out;
}

std::string fluentd_message(const Settings& settings, const Line& line) {
  using nlohmann::json;
  Fields fields = {{"container_id", settings.container_id},
                   {"container_name", "/" + settings.container_name},
                   {"source", line.is_stderr ? "stderr" : "stdout"},
                   {"log", line.text}};
  fields.insert(settings.attrs.begin(), settings.attrs.end());
  if (line.piece > 0) {
    fields["partial_message"] = "true";
    fields["partial_id"] = line_id(settings, line);
    fields["partial_ordinal"] = std::to_string(line.piece);
    fields["partial_last"] = line.is_last ? "true" : "false";
  }
  json time = line.time.tv_sec;
  if (settings.sub_second) {
    std::vector<uint8_t> bytes;
    for (const int64_t part : {int64_t{line.time.tv_sec}, int64_t{line.time.tv_nsec}}) {
      for (const int shift : {24, 16, 8, 0}) bytes.push_back(static_cast<uint8_t>(part >> shift));
    }
    time = json::binary(std::move(bytes), 0);  // an EventTime
  }
  json options = json::object();
  if (settings.acknowledged) options["chunk"] = acknowledgement_of(settings, line);
  std::string out;
  json::to_msgpack(json::array({settings.tag, time, fields, options}), out);
  return out;
}

}  // namespace

std::string message_of(const Settings& settings, const Line& line) {
  if (settings.protocol == "syslog") return syslog_message(settings, line);
  if (settings.protocol == "journald") return journal_message(settings, line);
  return fluentd_message(settings, line);
}

std::string acknowledgement_of(const Settings& settings, const Line& line) {
  if (!settings.acknowledged) return {};
  return line_id(settings, line) + "-" + std::to_string(line.piece);
}

}  // namespace skep::forward
