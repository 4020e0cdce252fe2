// Implements Run, which gives a conformance case its drivers and checks. Also lists the numbered
// rules of the driver contract.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <random>
#include <utility>

#include "lib/conformance/case.hpp"

namespace skep::conformance {
namespace {

// The numbered rules of the driver contract, worded for the author who reads a failure report.
constexpr std::array kTable{
    Rule{"1", "a driver exports only skep_plugin_query, and has no writable code"},
    Rule{"2", "the note in the file and the descriptor in memory agree"},
    Rule{"3",
         "every table begins with its size, and a driver works with hosts whose table is shorter "
         "or longer than the one it was built with"},
    Rule{"4",
         "every operation of the contract exists, and one that is not implemented answers "
         "UNIMPLEMENTED"},
    Rule{"9",
         "requests and replies are UTF-8 JSON documents of the published schema; members that are "
         "not known are ignored"},
    Rule{"11", "an operation completes exactly once, and nothing comes after the instance's end"},
    Rule{"12", "calls for different objects overlap, and calls for one object leave it consistent"},
    Rule{"14", "a cancelled operation ends soon, and the object's state can be read afterwards"},
    Rule{"15", "a stream gives its items in order and ends when it is cancelled"},
    Rule{"18", "an error has a code from the list and a message that names what is wrong"},
    Rule{"19", "sizes have limits: 128 B for an id, 1 MiB for a request, 8 KiB for an error text"},
    Rule{"20", "secrets come in their own member and are never logged or kept"},
    Rule{"21", "no exception crosses the boundary"},
    Rule{"24", "an instance ends when it is told to, and the next one can start"},
    Rule{"30", "no request makes the driver crash or hang"},
    Rule{"34",
         "an operation is named by the id that the host chose: repeated with the same arguments, "
         "it succeeds again with the same reply"},
    Rule{"35",
         "after a restart the host calls restore for each known object and then restore_done; only "
         "then may a driver delete what the host did not name"},
    Rule{"36", "the host counts holders; a driver knows them from the list that every call brings"},
    Rule{"38", "probe is cheap and tells ready, not ready and broken apart, with a reason"},
    Rule{"44", "a driver's log lines carry a level and the operation they belong to"},
    Rule{"45", "metrics have names of [a-z0-9_.], at most 64 characters and at most 64 names"},
    Rule{"46",
         "the configuration has a JSON Schema, and what does not fit is refused with the member's "
         "name"},
};

std::string random_word() {
  constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyz0123456789";
  std::random_device chance;
  std::string word;
  for (int i = 0; i < 8; ++i) word += kLetters[chance() % kLetters.size()];
  return word;
}

json without(json document, const std::vector<std::string>& members) {
  if (document.is_object()) {
    for (const std::string& member : members) document.erase(member);
  }
  return document;
}

std::string names_of(std::initializer_list<skep_status> codes) {
  std::string all;
  for (const skep_status code : codes) all += (all.empty() ? "" : " or ") + status_name(code);
  return all;
}

}  // namespace

const Rule& rule(int number) {
  const auto found = std::ranges::find(kTable, std::to_string(number), &Rule::id);
  SKEP_ASSERT(found != kTable.end(), "a case names a rule of the table");
  return *found;
}

std::vector<json> Kind::restore_requests(const Object& object,
                                         const std::vector<std::string>&) const {
  return {json{{"id", object.id}, {"handle", object.handle}}};
}

Result<int64_t> Kind::count(Run& run, Driver& driver, const std::string& id) const {
  SKEP_TRY_ASSIGN(const std::vector<std::string> ids, existing(run, driver));
  return std::ranges::count(ids, id);
}

Run::Run(const Plugin& plugin, const Case& about, std::string scratch, Network network)
    : plugin_(plugin),
      case_(about),
      scratch_(std::move(scratch)),
      unique_(random_word()),
      network_(network) {}

json Run::fact(std::string_view name, const json& otherwise) const {
  const auto found = plugin_.facts.find(std::string(name));
  return found == plugin_.facts.end() ? otherwise : *found;
}

const Kind& Run::kind() const {
  SKEP_ASSERT(case_.kind != nullptr, "a case of a kind");
  return *case_.kind;
}

Driver& Run::driver(const std::string& folder) {
  std::unique_ptr<Driver>& place = drivers_[folder];
  if (!place) {
    place = std::make_unique<Driver>(plugin_, plugin_.mode, scratch_ + "/" + folder, observations_);
  }
  return *place;
}

Result<Driver*> Run::started(const std::string& folder) {
  Driver& one = driver(folder);
  if (!one.loaded()) SKEP_TRY(one.start());
  return &one;
}

Status Run::restart(Driver& driver, const std::vector<json>& objects,
                    std::initializer_list<skep_status> with) {
  SKEP_TRY(driver.load());
  SKEP_TRY(ok(driver.configure()));
  std::vector<std::string> ids;
  for (const json& request : objects) {
    ids.push_back(request.at("id"));
    const Outcome restored = driver.restore(request);
    SKEP_TRY(that(std::ranges::count(with, restored.status) > 0, names_of(with), restored));
  }
  SKEP_TRY(ok(driver.restore_done(ids)));
  return driver.until_ready();
}

Status Run::ok(const Status& status, std::string_view expected) {
  return that(status.has_value(), expected, status ? "" : status.error().message);
}

Status Run::none(const std::vector<std::string>& faults, std::string_view expected) {
  return that(faults.empty(), expected, fmt::format("{}", fmt::join(faults, "; ")));
}

Status Run::ok(const Outcome& outcome) {
  return that(outcome.ok(), "success", outcome);
}

Status Run::fails(const Outcome& outcome, std::initializer_list<skep_status> with) {
  const bool listed = std::ranges::find(with, outcome.status) != with.end();
  return that(outcome.answered && listed, "the error " + names_of(with), outcome);
}

Status Run::fails_naming(const Outcome& outcome, std::initializer_list<skep_status> with,
                         std::string_view word) {
  SKEP_TRY(fails(outcome, with));
  return that(outcome.error.find(word) != std::string::npos,
              fmt::format("an error message that names \"{}\"", word), outcome);
}

Status Run::same(const Outcome& first, const Outcome& again, const std::vector<std::string>& but) {
  SKEP_TRY(ok(first));
  SKEP_TRY(ok(again));
  return that(without(first.reply, but) == without(again.reply, but),
              "the same reply as before: " + shortened(first.reply_text),
              shortened(again.reply_text), again);
}

Status Run::that(bool holds, std::string_view expected, std::string_view came) {
  if (holds) return {};
  return fail(ErrorKind::internal, fmt::format("expected:  {}\ncame:      {}", expected, came));
}

Status Run::that(bool holds, std::string_view expected, std::string_view came,
                 const Outcome& about) {
  if (holds) return {};
  return fail(ErrorKind::internal,
              fmt::format("operation: {} of {}\nrequest:   {}\nexpected:  {}\ncame:      {}",
                          about.operation->name, about.operation->interface,
                          shortened(about.request), expected, came));
}

Status Run::that(bool holds, std::string_view expected, const Outcome& came) {
  return that(holds, expected, described(came), came);
}

Status Run::skip(std::string reason) {
  skipped_ = std::move(reason);
  return fail(ErrorKind::cancelled, *skipped_);
}

std::vector<Observation> Run::take_observations() {
  drivers_.clear();  // each flushes its observations
  return std::exchange(observations_, {});
}

}  // namespace skep::conformance
