// Writes Prometheus' text format. Series may be added in any order; they come out grouped by name.
//
// To keep scrapes cheap, a set of labels, such as a container's, is escaped once and reused for all
// its series. Metrics named "..._total" are counters, and the rest gauges.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <initializer_list>
#include <map>
#include <string>
#include <string_view>

#include "daemon/base/durations.hpp"

namespace skep::api {

class MetricLabels {
 public:
  // Returns a copy with one more label, unless `value` is empty. A byte that isn't printable ASCII
  // becomes '?', because one bad byte would make Prometheus reject the whole scrape.
  MetricLabels with(std::string_view name, std::string_view value) const;
  const std::string& text() const { return text_; }

 private:
  std::string text_;  // without the braces
};

// A metric's name, value and help text. `name` and `help` must be string literals.
struct Metric {
  template <class Number>
  Metric(std::string_view its_name, Number number, std::string_view its_help)
      : name(its_name), value(static_cast<double>(number)), help(its_help) {}

  std::string_view name;
  double value;
  std::string_view help;
};

class Exposition {
 public:
  void add(const MetricLabels& labels, std::initializer_list<Metric> metrics);
  // Adds `times` as a histogram. `name` isn't copied, so it must be a string literal.
  void add_histogram(std::string_view name, const base::Durations& times, std::string_view help);
  std::string text() const;

 private:
  std::string& family(std::string_view name, std::string_view type, std::string_view help);

  std::map<std::string_view, std::string> families_;
};

}  // namespace skep::api
