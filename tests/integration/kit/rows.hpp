// Which case finds which mistake: the table of wrong_drivers_test.cpp.
//
// `must` lists the cases that fail with the fake. `may` has globs for cases that can also fail,
// depending on timing. Only the cases selected by `look` run: those for the affected part of the
// contract and its neighbours.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "lib/conformance/kit.hpp"

namespace skep::conformance::test {

struct Row {
  std::string fake;
  std::vector<std::string> must;
  std::vector<std::string> may;
  Mode mode = Mode::in_process;  // faster, and shows crashes too
  int64_t timeout_ms = 4'000;    // short where an answer never comes
  std::string look = {};         // overrides the group's
};

struct Group {
  std::string look;
  std::vector<Row> rows;
};

inline Group loading_group() {
  return {"generic.file.*,generic.tables.*",
          {
              {"volumes-second-symbol", {"generic.file.linked"}, {}},
              {"volumes-text-relocation", {"generic.file.linked"}, {}},
              {"volumes-another-id-in-the-note", {"generic.file.loads"}, {"*"}},
          }};
}

inline Group base_group() {
  return {"generic.[bcpt]*,volume.life.*,volume.usage",
          {
              {"volumes-lacks-a-function", {"generic.tables.required"}, {}},
              {"volumes-needs-its-own-host", {"generic.tables.newer-host"}, {}},
              {"volumes-schema-is-no-schema", {"generic.config.schema"}, {"generic.config.bad"}},
              {"volumes-takes-any-configuration", {"generic.config.bad"}, {}},
              {"volumes-slow-probe", {"generic.probe.cheap"}, {}},
              {"volumes-probe-changes-its-mind", {"generic.probe.cheap"}, {}},
              {"volumes-throws-in-one-operation",
               {"generic.seen.rule-21", "volume.usage"},
               {"volume.life.*"}},
              {"volumes-takes-an-incomplete-configuration", {"generic.config.bad"}, {}},
              {"volumes-dependency-is-not-named", {"generic.probe.dependency"}, {}},
              {"volumes-unknown-scope", {"generic.base.capabilities"}, {}},
              {"volumes-capabilities-change", {"generic.base.capabilities"}, {}},
              {"volumes-does-not-start-after-shutdown", {"generic.base.orderly-end"}, {}},
              {"volumes-logs-for-an-operation-that-never-was", {"generic.seen.rule-44"}, {}},
              {"volumes-bad-metric-name", {"generic.seen.rule-45"}, {}},
          }};
}

inline Group request_group() {
  return {"*.fuzz.*,volume.life.long-id,volume.life.repeated,generic.base.*,volume.remove.held",
          {
              {"volumes-crashes-on-bad-utf8", {"volume.fuzz.requests"}, {}},
              {"volumes-crashes-on-deep-requests", {"volume.fuzz.requests"}, {}, Mode::process},
              {"volumes-crashes-on-large-requests", {"volume.fuzz.requests"}, {}},
              {"volumes-error-without-the-member", {"volume.fuzz.requests"}, {}},
              {"volumes-error-without-a-sentence",
               {"generic.seen.rule-18"},
               {"volume.fuzz.requests", "volume.remove.held"}},
              {"volumes-refuses-unknown-members", {"volume.fuzz.requests"}, {}},
              {"volumes-takes-long-ids", {"volume.life.long-id"}, {}},
          }};
}

inline Group completion_group() {
  return {
      "volume.life.*,volume.usage,volume.get.*,generic.base.*",
      {
          {"volumes-completes-twice", {"generic.seen.rule-11"}, {}},
          {"volumes-completes-in-its-end", {"generic.seen.rule-11"}, {}},
          {"volumes-reply-of-another-shape", {"generic.seen.rule-9"}, {}},
          {"volumes-another-reply-each-time", {"volume.life.repeated", "volume.get.agrees"}, {}},
      }};
}

// Each unanswered call costs a timeout, so keep these few.
inline Group silence_group() {
  return {"volume.fuzz.requests,volume.usage",
          {
              {"volumes-hangs-on-empty-requests",
               {"volume.fuzz.requests"},
               {"generic.seen.rule-24"},
               Mode::process,
               700},
              {"volumes-forgets-to-complete",
               {"volume.usage"},
               {"volume.fuzz.requests", "generic.seen.rule-24"},
               Mode::in_process,
               700},
          }};
}

inline Group life_group() {
  return {"volume.life.*,volume.overlap.*,volume.remove.*",
          {
              {"volumes-create-is-not-idempotent",
               {"volume.life.repeated", "volume.overlap.one-object"},
               {"volume.life.other-arguments"}},
              {"volumes-takes-other-arguments", {"volume.life.other-arguments"}, {}},
              {"volumes-remove-of-unknown-fails",
               {"volume.life.repeated", "volume.remove.unknown"},
               {"volume.overlap.one-object"}},
              {"volumes-loses-objects-when-many-come",
               {"volume.overlap.objects"},
               {"volume.overlap.*"}},
          }};
}

inline Group cancelled_group() {
  return {"volume.cancel.operations",
          {{"volumes-cancel-is-a-failure", {"volume.cancel.operations"}, {}}}};
}

inline Group restart_group() {
  return {
      "volume.restart.*,volume.crash.*,volume.life.repeated",
      {
          {"volumes-remembers-nothing",
           {"volume.restart.orderly", "volume.restart.data"},
           {"volume.restart.*", "volume.crash.*"}},
          {"volumes-half-made-after-a-crash", {"volume.crash.during"}, {}, Mode::process},
          {"volumes-deletes-before-restore-done", {"volume.restart.before-restore-done"}, {}},
          {"volumes-deletes-what-was-named",
           {"volume.restart.orderly"},
           {"volume.restart.*", "volume.crash.*"}},
          {"volumes-reads-any-handle", {"volume.restart.newer-handle"}, {}},
          {"volumes-restore-makes", {"volume.restart.unknown"}, {}},
          {"volumes-forgets-restored-holders", {"volume.restart.holders"}, {"volume.restart.*"}},
          {"volumes-remembers-holders-itself",
           {"volume.restart.no-holders"},
           {"volume.restart.holders"}},
          {"volumes-mounts-again", {"volume.restart.data"}, {"volume.restart.*", "volume.life.*"}},
          {"volumes-refuses-what-was-forgotten", {"volume.restart.forgotten"}, {}},
      }};
}

// Only killing the driver's process exposes these.
inline Group kill_group() {
  return {"volume.crash.[ab]*,volume.restart.data*,volume.restart.orderly",
          {
              {"volumes-saves-only-in-good-order",
               {"volume.crash.before", "volume.crash.after", "volume.restart.data-killed"},
               {},
               Mode::process},
              {"volumes-writes-at-the-next-call", {"volume.crash.after"}, {}, Mode::process},
          }};
}

inline Group volume_group() {
  return {"volume.[gpru]*,volume.lis*,volume.life.*",
          {
              {"volumes-removes-what-is-held", {"volume.remove.held"}, {"volume.restart.holders"}},
              {"volumes-busy-without-a-name", {"volume.remove.held"}, {"volume.restart.holders"}},
              {"volumes-publish-makes", {"volume.publish.unknown"}, {}},
              {"volumes-publish-wants-a-handle",
               {"volume.publish.no-handle"},
               {"volume.publish.unknown"}},
              {"volumes-one-holder-alone", {"volume.publish.second-holder"}, {"volume.publish.*"}},
              {"volumes-path-is-not-there", {"volume.publish.folder"}, {"volume.*"}},
              {"volumes-counts-holders-itself",
               {"volume.publish.hosts-count"},
               {"volume.restart.data"}},
              {"volumes-unmounts-under-the-others",
               {"volume.publish.short-holder"},
               {"volume.unpublish.*"}},
              {"volumes-never-unmounts",
               {"volume.unpublish.last"},
               {"volume.publish.*", "volume.restart.data"}},
              {"volumes-mounts-tells-nothing", {"volume.unpublish.last"}, {}},
              {"volumes-usage-is-made-up", {"volume.usage"}, {}},
              {"volumes-data-outlives-remove",
               {"volume.life.repeated", "volume.restart.data-kept"},
               {"volume.life.*", "volume.restart.*"}},
          }};
}

inline Group publish_group() {
  return {"volume.publish.*,volume.unpublish.*,volume.detach.*",
          {
              {"volumes-publish-stacks-mounts",
               {"volume.publish.same-again"},
               {"volume.publish.short-holder"}},
              {"volumes-reader-makes-it-read-only", {"volume.publish.read-only"}, {}},
              {"volumes-unknown-holder-fails",
               {"volume.unpublish.unknown-holder"},
               {"volume.unpublish.last"}},
              {"volumes-detaches-unfenced", {"volume.detach.fencing"}, {}},
          }};
}

inline Group cluster_group() {
  return {"volume.cluster.*",
          {
              {"disks-lacks-remove-snapshot",
               {"volume.cluster.capabilities", "volume.cluster.snapshot"},
               {}},
              {"disks-create-does-not-adopt", {"volume.cluster.controller"}, {}},
              {"disks-stage-creates", {"volume.cluster.stage-unknown"}, {}},
              {"disks-restore-done-unstages", {"volume.cluster.unstage"}, {}},
              {"disks-ignores-epochs", {"volume.cluster.epochs"}, {}},
              {"disks-attaches-twice", {"volume.cluster.second-node"}, {}},
              {"disks-detaches-anybody", {"volume.cluster.second-node"}, {}},
              {"disks-fence-spares-mappings", {"volume.cluster.fence"}, {}},
              {"disks-unfences-while-mapped", {"volume.cluster.unfence"}, {}},
              {"disks-shrinks", {"volume.cluster.expand"}, {}},
              {"disks-file-system-stays-small", {"volume.cluster.expand"}, {}},
              {"disks-snapshots-once", {"volume.cluster.snapshot"}, {}},
              {"disks-nothing", {}, {}},
          }};
}

inline Group snapshot_group() {
  const auto row = [](std::string fake, std::vector<std::string> must) {
    return Row{std::move(fake), std::move(must), {}, Mode::process, /*timeout_ms=*/0};
  };
  return {"volume.snapshot.*",
          {
              row("btrfs-keeps-snapshots", {"volume.snapshot.moment"}),
              row("btrfs-never-reverts",
                  {"volume.snapshot.send", "volume.snapshot.bad-stream", "volume.snapshot.revert"}),
              row("btrfs-receives-nothing", {"volume.snapshot.send", "volume.snapshot.bad-stream"}),
          }};
}

inline Group create_group() {
  return {"volume.create.*,volume.lis*,volume.life.*,volume.secrets,volume.get.*",
          {
              {"volumes-lists-twice", {"volume.list.pages"}, {"volume.*"}},
              {"volumes-pages-by-position", {"volume.list.pages"}, {}},
              {"volumes-ignores-max", {"volume.list.pages"}, {}},
              {"volumes-takes-unknown-options",
               {"volume.create.unknown-option"},
               {"volume.create.bad-option"}},
              {"volumes-takes-bad-values", {"volume.create.bad-option"}, {}},
              {"volumes-leaves-half-made", {"volume.create.unknown-option"}, {"volume.create.*"}},
              {"volumes-names-lead-out", {"volume.create.names"}, {"volume.create.unknown-option"}},
              {"volumes-full-disk-is-internal", {"volume.create.full-disk"}, {}},
              {"volumes-logs-secrets", {"volume.secrets"}, {}},
              {"volumes-keeps-secrets", {"volume.secrets"}, {}},
          }};
}

inline Group balancer_group() {
  return {"lb.life.*,lb.scope.*,lb.apply.[!t]*,lb.overlap.*",
          {
              {"balancer-attaches-otherwise", {"lb.life.other-arguments"}, {}},
              {"balancer-detach-of-unknown-fails",
               {"lb.scope.unknown"},
               {"lb.life.repeated", "lb.overlap.one-object"}},
              {"balancer-always-drifts", {"lb.scope.check"}, {}},
              {"balancer-release-keeps", {"lb.scope.release", "lb.life.repeated"}, {"lb.*"}},
              {"balancer-one-scope-for-all", {"lb.scope.independent"}, {"lb.overlap.*"}},
              {"balancer-applies-older", {"lb.apply.not-newer"}, {}},
              {"balancer-takes-any-base", {"lb.apply.other-base"}, {"lb.scope.release"}},
              {"balancer-full-state-adds",
               {"lb.apply.full"},
               {"lb.apply.other-base", "lb.apply.pages"}},
              {"balancer-every-page-is-the-last", {"lb.apply.pages"}, {}},
              {"balancer-removes-first", {"lb.apply.no-hole"}, {}},
              {"balancer-one-bad-entry-stops-all", {"lb.apply.partial"}, {}},
              {"balancer-partial-takes-the-generation", {"lb.apply.partial"}, {}},
              {"balancer-ignores-draining", {"lb.apply.members"}, {}},
              {"balancer-removal-of-unknown-fails", {"lb.apply.changes"}, {}},
          }};
}

// A thousand services take a second even where nothing is slow.
inline Group many_services_group() {
  return {"lb.apply.thousand", {{"balancer-slow-with-many", {"lb.apply.thousand"}, {}}}};
}

inline Group balancer_restart_group() {
  return {"lb.scope.adopted*,lb.restart.*",
          {{"balancer-remembers-the-generation-alone",
            {"lb.scope.adopted", "lb.scope.adopted-killed"},
            {"lb.restart.*"},
            Mode::process}}};
}

// Cases that need a driver restart run out of process.
inline Group network_group() {
  constexpr const char* kAll = "network.*";
  return {"network.check.*,network.[ejnu]*,network.leave.*,network.life.*,network.remove.*",
          {
              {"networks-endpoint-create-is-not-idempotent",
               {"network.life.repeated"},
               {"network.endpoint.other-arguments"}},
              {"networks-endpoint-takes-other-arguments", {"network.endpoint.other-arguments"}, {}},
              {"networks-gives-an-address-twice", {"network.endpoint.exhausted"}, {}},
              {"networks-exhausted-names-nothing", {"network.endpoint.exhausted"}, {}},
              {"networks-exhausted-is-internal", {"network.endpoint.exhausted"}, {}},
              {"networks-removes-with-endpoints", {"network.remove.endpoints"}, {}},
              {"networks-remove-of-unknown-fails",
               {"network.unknown", "network.life.repeated"},
               {"network.remove.endpoints"}},
              {"networks-remove-keeps-the-bridge", {"network.life.repeated"}, {kAll}},
              {"networks-remove-keeps-its-rules", {"network.life.repeated"}, {kAll}},
              {"networks-join-is-not-idempotent", {"network.life.repeated"}, {}},
              {"networks-joins-the-wrong-namespace", {"network.join.fresh"}, {kAll}},
              {"networks-join-leaves-it-down", {"network.join.fresh"}, {kAll}},
              {"networks-join-without-a-route", {"network.join.fresh"}, {kAll}},
              {"networks-join-without-the-address", {"network.join.fresh"}, {kAll}},
              {"networks-join-always-routes", {"network.join.no-default-route"}, {}},
              {"networks-leave-wants-the-namespace", {"network.leave.gone"}, {}},
              {"networks-check-knows-everybody", {"network.unknown"}, {}},
              {"networks-check-sees-nothing", {"network.check.drift"}, {}},
              {"networks-check-always-drifts", {"network.check.drift"}, {"network.life.*"}},
              {"networks-null-is-a-value", {"network.null-members"}, {}},
          }};
}

inline Group traffic_group() {
  return {"network.traffic.node,network.join.*",
          {{"networks-ports-are-isolated", {"network.traffic.node"}, {}}}};
}

// The shipped drivers, tampered with. Each case builds a network, so only those that must fail run.
inline Group tampered_group() {
  const auto row = [](std::string fake, std::vector<std::string> must) {
    Row made{std::move(fake), std::move(must), {}, Mode::process, /*timeout_ms=*/0};
    for (const std::string& name : made.must) made.look += (made.look.empty() ? "" : ",") + name;
    return made;
  };
  return {"",
          {
              row("ebpf-starves-a-backend", {"lb.vip.spread", "lb.port.spread"}),
              row("ebpf-draining-is-active", {"lb.vip.draining", "lb.port.draining"}),
              row("ebpf-never-removes", {"lb.vip.removed", "lb.port.removed"}),
              row("ebpf-never-cuts", {"lb.vip.cut", "lb.port.cut"}),
              row("ebpf-second-attach-detaches", {"lb.vip.reapply", "lb.port.reapply"}),
              row("ebpf-forgets-flows-at-start", {"lb.vip.restart", "lb.port.restart"}),
              row("ebpf-never-releases", {"lb.vip.release", "lb.port.release"}),
              row("ebpf-allows-everybody", {"lb.port.allow"}),
              row("ebpf-excepts-nothing", {"lb.port.except"}),
              row("ebpf-opens-closed-ports", {"lb.port.closed"}),
              row("ebpf-tunnels-to-another-backend", {"lb.port.tunnel"}),
              row("vxlan-never-removes",
                  {"network.global.peers", "network.global.nodes", "network.global.vips"}),
              row("vxlan-invents-an-ingress-tunnel", {"network.global.ingress-tunnel"}),
              row("vxlan-reaches-nobody", {"network.global.reach"}),
              row("vxlan-has-one-key", {"network.global.key"}),
              row("vxlan-adopts-nothing", {"network.global.restart"}),
          }};
}

inline Group network_restart_group() {
  constexpr const char* kAll = "network.restart.*";
  return {
      "network.restart.*",
      {
          {"networks-restored-addresses-are-free",
           {"network.restart.addresses"},
           {},
           Mode::process},
          {"networks-sweeps-before-restore-done",
           {"network.restart.traffic"},
           {kAll},
           Mode::process},
          {"networks-sweeps-what-was-named", {"network.restart.traffic"}, {kAll}, Mode::process},
          {"networks-never-sweeps",
           {"network.restart.forgotten-endpoint", "network.restart.forgotten-network"},
           {kAll},
           Mode::process},
          {"networks-removes-only-what-it-remembers",
           {"network.restart.unrestored"},
           {kAll},
           Mode::process},
      }};
}

inline std::vector<Group> all_groups() {
  return {
      loading_group(),  base_group(),     request_group(),       completion_group(),
      silence_group(),  life_group(),     cancelled_group(),     restart_group(),
      kill_group(),     volume_group(),   publish_group(),       cluster_group(),
      create_group(),   balancer_group(), many_services_group(), balancer_restart_group(),
      network_group(),  traffic_group(),  tampered_group(),      network_restart_group(),
      snapshot_group(),
  };
}

// Cases that no fake fails, with the reason.
struct Exception {
  std::string cases;  // glob
  std::string reason;
};

inline std::vector<Exception> exceptions() {
  return {{"lb.*.source", "the test of docs/drivers/balancer.md fails it, by masquerading"},
          {"lb.port.reserved", "no request can make a driver mistake the host's socket"}};
}

}  // namespace skep::conformance::test
