// The command of transcripts that plays the leader and one receiver of notifications.
//
//   notify add                      adds the receiver
//   notify watch DURATION [crash] [disk PERCENT]
//                                   lets that time pass, with a look at the status every 5 seconds, and
//                                   prints each message with its time. Nodes obey, or with `crash` fail
//                                   each task that starts. The first node's disk is that full.
//   notify deaf | hears             the receiver stops getting messages, or gets them again
//   notify flood N                  creates N services that no node suits
//   notify leader                   another manager takes over
//   notify upgrading | upgraded     an upgrade of skep begins, or ends
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <istream>

#include "core/base/units.hpp"
#include "core/store/volumes.hpp"
#include "features/notify/rules/incidents.hpp"
#include "features/notify/rules/messages.hpp"
#include "features/notify/rules/requests.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::script {

class NotifyScript {
 public:
  // Carries out the words after "notify", and returns the output.
  std::string run(test::World& world, std::istream& words) {
    std::string verb;
    words >> verb;
    if (verb == "watch") return watch(world, words);
    if (verb == "leader") tracker_ = {};
    if (verb == "deaf" || verb == "hears") is_deaf_ = verb == "deaf";
    if (verb == "upgrading" || verb == "upgraded") {
      return world.ask([&](store::Draft& draft) {
        model::Cluster cluster = *draft.cluster();
        cluster.spec.hold_feature_level = verb == "upgrading";
        draft.put(std::move(cluster));
        return "";
      });
    }
    for (int count = verb == "flood" && words >> verb ? std::stoi(verb) : 0; count > 0; --count) {
      model::ServiceSpec spec = test::World::spec("s" + std::to_string(count), 1);
      spec.task.placement.emplace().constraints = {"node.labels.no==such"};
      world.create(spec);
    }
    if (verb != "add") return "";
    for (size_t index = 0; index < world.nodes(); ++index) {
      world.edit(world.node(index), [&](model::Node& node) {
        node.certificate_expires_at = world.now() + std::chrono::days(90);
      });
    }
    model::Notifications state = world.store().cluster()->notifications;
    const auto added = notify::add_receiver(state, {.url = "https://hook.test/secret"});
    return added ? store(world, state) : added.error().message + "\n";
  }

 private:
  static constexpr std::chrono::seconds kLookPeriod{5};

  static std::string store(test::World& world, const model::Notifications& state) {
    const std::string data = notify::request_for(state).data;
    return test::message_of(world.ask(notify::apply_request, data, world.ids(), world.now()));
  }

  static void fail_starting_tasks(test::World& world) {
    std::vector<store::Row<model::Task>> tasks;
    world.store().each<model::Task>([&](const auto& task) {
      if (task->node && !task->ended() && task->desired == model::TaskState::running &&
          !store::is_silent(world.store(), task->node))
        tasks.push_back(task);
    });
    for (const auto& task : tasks) world.report(*task, model::TaskState::failed);
  }

  std::string watch(test::World& world, std::istream& words) {
    std::string word, text;
    words >> word;
    const model::Nanoseconds length = model::parse_duration(word).value();
    status::Facts facts{world.now(), world.node(0)};
    bool crashes = false;
    while (words >> word) {
      crashes |= word == "crash";
      if (word == "disk") words >> facts.node_health[world.node(0)].disk_percent;
    }
    for (std::chrono::seconds passed = kLookPeriod; passed <= length; passed += kLookPeriod) {
      crashes ? fail_starting_tasks(world) : world.agents_obey();
      world.pass(kLookPeriod);
      facts.now = world.now();
      model::Notifications state = tracker_.look(
          world.store(), status::assess(world.store(), facts).problems, facts.now, kLookPeriod);
      const notify::Message message = notify::message_for(state, state.receivers.at(0), "node1");
      if (!is_deaf_ && !message.notices.empty()) {
        text += model::format_duration(passed) + ": " + message.title + "\n" +
                message.text.substr(0, message.text.find("Sent by"));
        state.receivers[0].delivered = message.notices.back().number;
        notify::trim_notices(state);
      }
      text += store(world, state);
    }
    return text.empty() ? "no message\n" : text;
  }

  notify::IncidentTracker tracker_;
  bool is_deaf_ = false;
};

}  // namespace skep::script
