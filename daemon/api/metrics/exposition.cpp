// Prints metrics in version 0.0.4 of Prometheus' text format, which every Prometheus can read.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/metrics/exposition.hpp"

#include <fmt/format.h>

#include <charconv>

namespace skep::api {

MetricLabels MetricLabels::with(std::string_view name, std::string_view value) const {
  MetricLabels more = *this;
  if (value.empty()) return more;
  more.text_.append(text_.empty() ? "" : ",").append(name).append("=\"");
  for (const char c : value) {
    if (c == '"' || c == '\\') more.text_ += '\\';
    more.text_ += c >= ' ' && c <= '~' ? c : '?';
  }
  more.text_ += '"';
  return more;
}

std::string& Exposition::family(std::string_view name, std::string_view type,
                                std::string_view help) {
  std::string& lines = families_[name];
  if (lines.empty()) lines = fmt::format("# HELP {0} {1}\n# TYPE {0} {2}\n", name, help, type);
  return lines;
}

void Exposition::add(const MetricLabels& labels, std::initializer_list<Metric> metrics) {
  for (const auto& [name, value, help] : metrics) {
    std::string& lines = family(name, name.ends_with("_total") ? "counter" : "gauge", help);
    lines += name;
    if (!labels.text().empty()) lines.append("{").append(labels.text()).append("}");
    char number[32];  // a double needs at most 24
    lines.append(" ").append(number, std::to_chars(number, std::end(number), value).ptr) += '\n';
  }
}

void Exposition::add_histogram(std::string_view name, const base::Durations& times,
                               std::string_view help) {
  std::string& lines = family(name, "histogram", help);
  for (size_t at = 0; at < times.at_most.size(); ++at) {
    lines += fmt::format("{}_bucket{{le=\"{}\"}} {}\n", name, base::Durations::kBoundsSeconds[at],
                         times.at_most[at]);
  }
  lines += fmt::format("{0}_bucket{{le=\"+Inf\"}} {1}\n{0}_sum {2}\n{0}_count {1}\n", name,
                       times.count, times.sum_seconds);
}

std::string Exposition::text() const {
  size_t bytes = 0;
  for (const auto& [name, lines] : families_) bytes += lines.size();
  std::string all;
  all.reserve(bytes);
  for (const auto& [name, lines] : families_) all += lines;
  return all;
}

}  // namespace skep::api
