// Plays the leader's runner of operations, for nodes that do all they are told.
// SPDX-License-Identifier: Apache-2.0
#include "tests/script/data_commands.hpp"

#include <fmt/core.h>

#include <numeric>
#include <set>

#include "core/data/changes.hpp"
#include "core/data/check.hpp"
#include "core/data/moves.hpp"
#include "core/data/operations.hpp"
#include "features/one_off/rules/copy.hpp"

namespace skep::script {
namespace {

using model::Operation;
using ChangeKind = model::OperationChange::Kind;

std::string_view word_for(auto value, std::initializer_list<std::string_view> words) {
  return *std::next(words.begin(), static_cast<ptrdiff_t>(value));
}

}  // namespace

std::optional<Result<std::string>> DataScript::act(const std::string& verb, std::istream& words,
                                                   model::ServiceId service) {
  if (verb == "movable") return movable(words);
  if (verb == "move") return begin(Operation::Kind::move, words);
  if (verb == "redirect") return begin(Operation::Kind::redirect, words);
  if (verb == "convert") return begin(Operation::Kind::convert, words);
  if (verb == "remove_data") return begin(Operation::Kind::remove, words);
  if (verb == "moved") return finish_all();
  if (verb == "call_off") return change(ChangeKind::call_off, {.id = last_});
  if (verb == "removed") return report_removal(words);
  if (verb == "filled") return fill(words);
  if (verb == "run") return run_once(service);
  if (verb == "data") return rows();
  if (verb != "work") return std::nullopt;
  std::string failure;
  std::getline(words >> std::ws, failure);
  return work(failure);
}

model::NodeId DataScript::node(std::istream& words) const {
  size_t number = 0;
  words >> number;
  return number == 0 ? model::NodeId() : world_.node(number - 1);
}

Result<std::string> DataScript::change(ChangeKind kind, const Operation& operation) {
  const model::OperationChange asked{kind, operation};
  SKEP_TRY_ASSIGN(last_, world_.ask(data::change_operation, asked, world_.ids(), world_.now()));
  return "";
}

Result<std::string> DataScript::begin(Operation::Kind kind, std::istream& words) {
  std::string name;
  words >> name;
  Operation wish{.volumes = {name}, .node = node(words), .kind = kind, .to = node(words)};
  if (const data::DataRow row = data::at(world_.store(), wish.node, name)) wish.data = {row->id};
  SKEP_TRY(change(ChangeKind::begin, wish));
  if (world_.store().get(last_)->step == Operation::Step::checking) SKEP_TRY(work(""));
  return "";
}

Result<std::string> DataScript::work(const std::string& failure) {
  const store::View& view = world_.store();
  const store::Row<Operation> row = view.get(last_);
  std::string text;
  for (const data::Action& action :
       data::actions_of(view, *row).value_or(std::vector<data::Action>())) {
    text +=
        fmt::format("node{}: {} {} as {}\n", world_.index_of(action.node) + 1,
                    word_for(action.kind, {"check", "mark", "copy", "check", "convert", "remove"}),
                    action.volume, word_for(action.order.state, {"live", "held", "spare"}));
  }
  SKEP_TRY(change(ChangeKind::finish, {.id = last_, .step = row->step, .failure = failure}));
  return text;
}

Result<std::string> DataScript::finish_all() {
  while (!world_.store().get(last_)->has_ended()) SKEP_TRY(work(""));
  return "";
}

Result<std::string> DataScript::movable(std::istream& words) const {
  std::string name;
  words >> name;
  const model::NodeId from = node(words);
  SKEP_TRY_ASSIGN(const auto names, data::volumes_to_move(world_.store(), name, from, node(words)));
  std::string text;
  for (const std::string& one : names) text += one + "\n";
  return text;
}

Result<std::string> DataScript::run_once(model::ServiceId service) {
  const store::View& view = world_.store();
  SKEP_TRY_ASSIGN(const model::ServiceSpec copy,
                  one_off::copy_for(view, *view.service(service), {.args = {"true"}}, "-run"));
  SKEP_TRY(world_.add_service(copy));
  return "";
}

std::string DataScript::report_removal(std::istream& words) {
  std::string name;
  words >> name;
  const model::NodeId id = node(words);
  const data::DataRow row = data::at(world_.store(), id, name);
  world_.edit(id, [&](model::Node& edited) {
    edited.description.removed_volumes.push_back({name, row ? row->id : model::DataId()});
  });
  return "";
}

Result<std::string> DataScript::fill(std::istream& words) {
  model::VolumeNews news{model::VolumeNews::Kind::filled};
  words >> news.record.name;
  news.record.node = node(words);
  SKEP_TRY(world_.ask(data::note, news, world_.ids(), world_.now()));
  return "";
}

std::string DataScript::rows() const {
  std::multiset<std::string> lines;
  world_.store().each<model::Data>([&](const data::DataRow& row) {
    std::string line = fmt::format("{}@{} {}", row->name, row->hostname,
                                   word_for(row->state, {"expected", "live", "lost", "removed"}));
    for (const model::DataCopy& copy : row->copies)
      line += fmt::format(", {}@{}", word_for(copy.state, {"incoming", "standby", "spare"}),
                          copy.hostname);
    lines.insert(line + "\n");
  });
  return lines.empty() ? "none\n" : std::accumulate(lines.begin(), lines.end(), std::string());
}

std::string DataScript::state() const {
  std::string text;
  const store::Row<Operation> row = world_.store().get(last_);
  if (row && (!row->has_ended() || !row->failure.empty())) {
    text = row->purpose + ": ";
    text += word_for(row->step, {"working", "checking", "stopping", "settling", "ended"});
    for (const std::string& name : row->volumes) text += " " + name;
    text += row->failure.empty() ? "\n" : " \"" + row->failure + "\"\n";
  }
  const Status checked = data::check(world_.store());
  SKEP_ASSERT(checked.has_value(), checked ? "" : checked.error().message.c_str());
  return text;
}

}  // namespace skep::script
