// A companion that is being replaced has the port until it ends, and may promise until then. So all times count from when
// this one gets the port.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/companion/posts.hpp"

#include <arpa/inet.h>

#include <algorithm>

#include "daemon/base/random_ids.hpp"
#include "features/fence/companion/datagram.hpp"
#include "features/fence/companion/pause.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::fence {
namespace {

constexpr int kQuestionsPerLease = 16, kRenewalsPerLease = 8;
constexpr int kDatagramsReadMax = 1000;  // at a time, so that a flood delays nothing else
constexpr std::chrono::seconds kEndedKept{
    5};  // a telling that is under way must not bring a duty back

sockaddr_in port_at(model::Ipv4 ip) {
  return {.sin_family = AF_INET, .sin_port = htons(kPort), .sin_addr = {htonl(ip.bits)}};
}

// A datagram may be lost in any case, so an error changes nothing.
void send_to(int socket, Datagram datagram, const std::string& key, const sockaddr_in& to) {
  datagram.sign(key);
  sendto(socket, &datagram, sizeof datagram, 0, reinterpret_cast<const sockaddr*>(&to), sizeof to);
}

}  // namespace

Instant boot_time() {
  timespec time{};
  clock_gettime(CLOCK_BOOTTIME, &time);
  return std::chrono::seconds(time.tv_sec) + Instant(time.tv_nsec);
}

Companion::Companion() : own_number_(base::RandomIds().next().low) {
  open_port();
}

void Companion::open_port() {
  Descriptor made = os::open_socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK);
  const sockaddr_in any = port_at({});
  if (!made || bind(made.get(), reinterpret_cast<const sockaddr*>(&any), sizeof any) != 0) {
    port_problem_ = fail_errno("UDP port " + std::to_string(kPort)).value().message;
    return;
  }
  socket_ = std::move(made);
  for (auto& [id, post] : posts_) post.promises = Promises(post.promises.duty(), boot_time());
}

Report Companion::take(const Telling& telling) {
  const Duty& duty = telling.duty;
  Post& post = posts_.try_emplace(duty.id, Post{Promises(duty, boot_time())}).first->second;
  post.promises.follow(duty);
  post.container = telling.container;
  post.told_at = boot_time();
  for (const std::string& path : telling.namespaces) post.gates.try_emplace(path, duty.id, path);
  ask(post, boot_time());
  keep_gates(post);
  keep_task(post);
  post.has_found_processes =
      post.has_found_processes || (telling.has_process && !processes_of(post.container).empty());
  if (duty.task) {
    const bool is_missing =
        duty.step == Step::guard && telling.has_process && !post.has_found_processes;
    post.problem = is_missing ? "the task has no cgroup of its own, so it can't be paused" : "";
  }
  Report report = post.promises.report(boot_time());
  if (report.step == Step::done) return report;
  report.problem = post.problem;
  if (!socket_ && report.step != Step::lift) {
    report.holds = true;
    report.silence = {};
    if (report.step != Step::guard) report.problem = port_problem_;
  }
  return report;
}

void Companion::read_datagrams() {
  for (int count = 0; count < kDatagramsReadMax; ++count) {
    Datagram datagram;
    sockaddr_in from{};
    socklen_t size = sizeof from;
    const ssize_t got = recvfrom(socket_.get(), &datagram, sizeof datagram, MSG_TRUNC,
                                 reinterpret_cast<sockaddr*>(&from), &size);
    if (got < 0) return;
    const auto found = posts_.find(model::FenceId{{datagram.fence_high, datagram.fence_low}});
    if (got != sizeof datagram || found == posts_.end()) continue;
    Promises& promises = found->second.promises;
    if (!datagram.is_signed_with(promises.duty().key)) continue;
    if (datagram.kind == Datagram::Kind::promise && datagram.asker == own_number_) {
      promises.take_promise(datagram.witness, Instant(datagram.asked_at.value()));
    } else if (datagram.kind == Datagram::Kind::question && promises.take_question(boot_time())) {
      datagram.kind = Datagram::Kind::promise;
      send_to(socket_.get(), datagram, promises.duty().key, from);
    }
  }
}

void Companion::tick() {
  if (!socket_) open_port();
  const Instant now = boot_time();
  std::erase_if(posts_, [&](const auto& one) {
    const Duty& duty = one.second.promises.duty();
    return (duty.step == Step::done || duty.is_trial) && now - one.second.told_at > kEndedKept;
  });
  for (auto& [id, post] : posts_) {
    if (post.promises.duty().step < Step::ask) continue;
    ask(post, now);
    if (now >= post.next_renewal && post.promises.lease_end() > post.open_until) keep_gates(post);
    keep_task(post);
  }
}

bool Companion::has_duties() const {
  return std::ranges::any_of(
      posts_, [](const auto& one) { return one.second.promises.duty().step != Step::done; });
}

std::vector<model::FenceId> Companion::stopping() const {
  std::vector<model::FenceId> all;
  for (const auto& [id, post] : posts_) {
    if (post.promises.must_pause(boot_time())) all.push_back(id);
  }
  return all;
}

void Companion::ask(Post& post, Instant now) {
  const Duty& duty = post.promises.duty();
  if (!socket_ || now < post.next_question || (duty.step != Step::ask && duty.step != Step::guard))
    return;
  // The first promise is worth asking for more often.
  post.next_question =
      now + duty.lease / kQuestionsPerLease / (post.promises.lease_end() > now ? 1 : 4);
  for (uint8_t witness = 0; witness < std::min<size_t>(duty.witnesses.size(), 2); ++witness) {
    send_to(socket_.get(),
            {Datagram::Kind::question, witness, duty.id.bits.high, duty.id.bits.low, own_number_,
             now.count()},
            duty.key, port_at(duty.witnesses[witness]));
  }
}

void Companion::keep_gates(Post& post) {
  const Duty& duty = post.promises.duty();
  std::erase_if(post.gates, [&](const auto& one) {
    return duty.step == Step::done || !one.second.has_namespace();
  });
  if (duty.step < Step::guard) return;
  post.problem.clear();
  post.open_until = post.promises.lease_end();
  post.next_renewal =
      post.open_until > boot_time() ? boot_time() + duty.lease / kRenewalsPerLease : Instant();
  for (auto& [path, gate] : post.gates) {
    const Status kept =
        duty.step == Step::lift ? gate.remove() : gate.keep(post.open_until - boot_time());
    if (!kept && gate.has_namespace()) post.problem = kept.error().message;
  }
}

void Companion::keep_task(Post& post) {
  const Step step = post.promises.duty().step;
  if (post.container.empty() || (step != Step::guard && step != Step::lift)) return;
  // A pause is repeated for the processes that an exec adds.
  if (post.promises.must_pause(boot_time())) {
    pause_container(post.container);
    post.may_be_paused = true;
  } else if ((step == Step::lift || post.promises.lease_end() > boot_time()) &&
             std::exchange(post.may_be_paused, false)) {
    resume_container(post.container);
  }
}

}  // namespace skep::fence
