// A sample of each model type with non-default values in all fields, so that a field missing from a
// codec shows as a difference.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"

namespace skep::samples {

inline const model::Meta kMeta{77, 70, {1'700'000'000'000'000'001}, {1'700'000'000'000'000'002}};
inline const model::NetworkAddress kAddress{{{15, 16}}, {{0x0a000105}, 24}};
inline const model::PortConfig kPort{
    "dns", model::PortProtocol::udp, 53, 5353, model::PublishMode::host, {0x7f000001}, 443, "key"};

inline model::User user() {
  model::User u{"alice", model::Role::deploy, "digest", {98}};
  u.scope = {{"shop"}, {"port:80"}};
  u.address = "cluster.test";
  return u;
}

inline model::InstalledPlugin installed_plugin() {
  const model::PluginRelease one{1, "1.0", "sha256:a", "{}", model::Nanoseconds(2)};
  return {"disk", model::DriverKind::volume, one, {one}, one, {{1, 2}}, {3}, "no", {{{4, 5}}}, true,
          true};
}

inline model::HttpsSettings https_settings() {
  return {"https://ca.test",
          "roots",
          "a@b.test",
          true,
          {"lan"},
          "proxy:1",
          {"node.role==worker"},
          {"192.0.2.0/24"},
          true,
          "ovh",
          {"b.test"},
          {"ns.test"},
          "lego:1"};
}

inline model::FloatingAddress floating_address() {
  const model::AddressSpec spec{
      "shop", model::AddressSpec::Kind::dns, {1}, "a.test", "ovh", "lexicon:1", {"move"},
      "A=b",  {"node.role==worker"}};
  return {spec,
          {{{{1, 2}}, "one"}},
          {{{{1, 3}}, "two"}},
          4,
          "down",
          true,
          true,
          true,
          5,
          {{6, 7}},
          true,
          {8},
          9,
          "no",
          {{{1, 4}}},
          {{1, 5}},
          {10},
          spec};
}

inline model::Cluster cluster() {
  model::Cluster c;
  c.id = {{1, 2}};
  c.meta = kMeta;
  c.spec = {"prod",
            {{"a", "1"}, {"b", ""}},
            -1,
            model::Nanoseconds(3),
            model::Nanoseconds(4),
            5,
            6,
            "json-file",
            11,
            true,
            {{"max-file", "2"}}};
  c.spec.encrypt_networks = true;
  c.spec.network_key_generation = 2;
  c.spec.hold_feature_level = true;
  c.spec.metrics_port = 9323;
  c.spec.checks_images = false;
  c.ca_certificate_pem = "cert";
  c.ca_key_pem = "key";
  c.worker_token = "SWMTKN-1-w";
  c.manager_token = "SWMTKN-1-m";
  c.address_pools = {"10.1.0.0/16", "10.2.0.0/16"};
  c.subnet_size = 26;
  c.last_raft_id = 43;
  c.data_path_port = 4790;
  c.last_subnet = {0x0a010040};
  c.last_vxlan_id = 4100;
  c.last_published_port = 30002;
  c.root_rotation = model::RootRotation{"root", "its key", "crossed", {"name", "spki"}, "w2", "m2"};
  c.users = {user()};
  c.user_root_pem = "users' root";
  c.user_root_key_pem = "users' key";
  c.https = https_settings();
  c.https_keys = {"account key", "thumbprint", "sites' root", "sites' key",
                  "DNS key",     {"old"},      "relay"};
  c.https_credentials = {"A=b", "id", "key"};
  c.failing_sites = {"web"};
  c.failing_services = {{"web", 38, {1}}};
  c.image_check = {{1}, {2}, {"app:1@sha256:a"}};
  c.backups = {3,        "/backups",           "{}",     {{1, 2}}, "@daily",
               "last=2", {{4}, {5}, {6}, {7}}, {{3, 4}}, "1MB",    {8}};
  c.backups.runs = {{{1}, {2}, "4f2a91c0", true, 3, "full"}};
  c.backups.pauses = {{"db", std::chrono::seconds(1)}};
  c.backups.copies = {{"data@1", {1}, 2, true}};
  c.backups.substitutes = {{"old", "new"}};
  const model::PlatformManifest manifest{"amd64", "sha256:b", "manifest", 3};
  c.images = {{"docker.io/library/app:1", "sha256:a", "index", 1, 2, {manifest}, {97}, true, "c"}};
  c.images[0].owner = "shop";
  c.images[0].built_for = "shop";
  const model::Incident incident{"node/1/down", true, "node1 is down", "skep status", {5}};
  const model::Receiver receiver{
      "mail", model::Receiver::Format::mail, "smtp://a", "a@b", {"c@d"}, 1, "no"};
  c.notifications = {2, {receiver}, model::Nanoseconds(3), {incident}, {{4, incident, {6}, true}},
                     4};
  c.plugins = {installed_plugin()};
  c.addresses = {floating_address()};
  c.unlock_key = "SWMKEY-1-k";
  c.feature_level = model::kNewestFeatureLevel;
  return c;
}

inline model::Node node() {
  model::Node n;
  n.id = {{0xffff'ffff'ffff'ffff, 5}};
  n.meta = kMeta;
  n.spec = {
      "worker-1", {{"disk", "ssd"}}, model::NodeRole::manager, model::NodeAvailability::drain};
  n.spec.ssh_target = "root@host";
  n.description = {"host",  {"x86_64", "linux"}, {4'000'000'000, 1 << 30, 1000},
                   "0.1.0", {{"zone", "b"}},     {{"Network", "overlay"}, {"Log", "json-file"}}};
  n.description.resources.generic = {{"gpu", 1, "a"}};
  n.description.error = "driver x is unhealthy";
  n.description.takes_no_tasks = true;
  n.description.low_on_disk = true;
  n.description.boot_id = 7;
  n.description.disk_is_dead = true;
  n.description.shared_drivers = {"rclone"};
  n.description.drivers = {{"disk", "1.0", model::DriverKind::volume,
                            model::DriverReport::Source::cluster,
                            model::DriverReport::Health::failing, "it died", true, true}};
  n.description.plugin_outcomes = {{"disk", 1, model::PluginOutcome::State::declined, "disabled"}};
  n.description.start_error = "bad_hash";
  n.description.has_frozen_rules = true;
  n.description.shutting_down = true;
  n.description.feature_level = model::FeatureLevel{7};
  n.description.routes = {{{0xc0a80100}, 24}};
  n.description.standalone_ports = {{54, model::PortProtocol::udp}};
  n.description.standalone_volumes = {"data"};
  n.description.removed_volumes = {{"old", {{1, 2}}}};
  n.description.ports_in_use = {{53, model::PortProtocol::udp}};
  n.description.data_path = n.data_path = {0x0a000008};
  n.description.clear_tunnel = model::TunnelState::probed;
  n.description.encrypted_tunnel = model::TunnelState::cut_off;
  n.description.cluster_drivers = {{"rbd",
                                    "volume-rbd",
                                    "10.0.0.1",
                                    true,
                                    model::VolumeFence::node,
                                    true,
                                    true,
                                    true,
                                    {{"zone", "a"}}}};
  n.status = {
      model::NodeState::disconnected, "heartbeat failure", "10.0.0.7", {1'700'000'000}, {9}};
  n.status.may_be_rebooting = true;
  n.status.locked = true;
  n.description.presence_token = "token";
  n.role = model::NodeRole::manager;
  n.manager = model::ManagerStatus{42, "10.0.0.7:2377", model::Reachability::reachable};
  n.certificate_expires_at = {123};
  n.trust = {"roots", {"subject", "key"}, "stored"};
  n.issued_key_digest = "issued";
  n.description.public_key = "new";
  n.public_key = "old";
  n.inner_address = {0xf1000001};
  n.is_handing_over = true;
  n.overlay_endpoints = {
      {"c", kAddress.network, {"db"}, {0x0a000105}, {{17, 18}}, kAddress.address}};
  return n;
}

inline model::ContainerSpec container_spec() {
  model::ContainerSpec c;
  c.image = "httpd:2.4.34";
  c.command = {"/bin/sh", "-c"};
  c.args = {"", "x y"};
  c.env = {"A=\xff\xfe", "B="};  // not UTF-8 on purpose: it must survive
  c.working_dir = "/srv";
  c.user = "1000:1000";
  c.groups = {"adm"};
  c.hostname = "h";
  c.labels = {{"l", "m"}};
  c.tty = true;
  c.stdin_open = true;
  c.read_only = true;
  c.init = false;
  c.stop_signal = "SIGINT";
  c.stop_grace_period = model::Nanoseconds(0);
  c.hosts = {"10.0.0.1 db"};
  c.dns = model::DnsConfig{{"1.1.1.1"}, {"example.org"}, {"ndots:1"}};
  c.sysctls = {{"net.core.somaxconn", "1024"}};
  c.capability_add = {"CAP_NET_ADMIN"};
  c.capability_drop = {"CAP_CHOWN"};
  c.privileges = {model::SeccompMode::custom, R"({"defaultAction":"SCMP_ACT_LOG"})",
                  model::AppArmorMode::disabled, true};
  c.ulimits = {{"nofile", 1024, -1}};
  c.isolation = "default";
  c.oom_score_adj = -500;
  using model::Nanoseconds;
  c.health_check = model::HealthCheck{{"CMD", "true"}, Nanoseconds(1), Nanoseconds(2),
                                      Nanoseconds(3),  Nanoseconds(4), 5};
  c.configs = {{"c", "site.conf", "/etc/site.conf", "1", "2", 0644}};
  c.secrets = {{"s", "password", "db", "3", "4", 0400}};
  c.mounts.resize(3);
  c.mounts[0].type = model::MountType::bind;
  c.mounts[0].source = "/etc/ssl";
  c.mounts[0].target = "/ssl";
  c.mounts[0].read_only = true;
  c.mounts[0].consistency = "cached";
  c.mounts[0].bind = model::BindOptions{"rprivate"};
  c.mounts[1].source = "data";
  c.mounts[1].target = "/data";
  c.mounts[1].volume = model::VolumeOptions{
      true, {{"tier", "gold"}}, model::VolumeDriverConfig{"local", {{"type", "tmpfs"}}}};
  c.mounts[2].type = model::MountType::tmpfs;
  c.mounts[2].target = "/tmp";
  c.mounts[2].tmpfs = model::TmpfsOptions{int64_t{64} << 20, 01777};
  return c;
}

inline model::ServiceSpec service_spec() {
  model::ServiceSpec s;
  s.name = "web";
  s.labels = {{"k", "v"}};
  s.task.container = container_spec();
  s.task.limits = model::Resources{1, 2, 3};
  s.task.reservations = model::Resources{4, 5, 0};
  s.task.restart = model::RestartPolicy{model::RestartCondition::on_failure, model::Nanoseconds(0),
                                        9, model::Nanoseconds(8)};
  s.task.placement =
      model::Placement{{"node.role==worker"}, {"node.labels.zone"}, 2, {{"aarch64", "linux"}}};
  s.task.log_driver = model::LogDriver{"json-file", {{"max-size", "10m"}}};
  s.task.cluster_log_driver = model::LogDriver{"syslog", {{"tag", "x"}}};
  s.task.force_update = 3;
  s.task.binds_host_paths = true;
  s.task.reload_signal = 12;
  s.task.reads_api_only = true;
  s.task.confined = true;
  s.heeds_firewall = true;
  s.task.container.devices = {{"/dev/sda", "/dev/xvda", "r"}};
  s.task.container.privileged = s.task.container.host_pid = true;
  s.task.container.router = true;
  s.task.container.cpu_shares = 512;
  s.task.container.cpuset_cpus = "0-1";
  s.task.container.memory_reservation_bytes = 7;
  s.task.host_ports = {kPort};
  s.task.network_of = "vpn";
  s.task.allowed_clients = {"192.0.2.0/24"};
  s.task.networks = {{kAddress.network.str(), {"www"}, {{"k", "v"}}, true}};
  s.task.runtime = "container";
  s.task.registry_auth = "e30=";
  s.mode = model::ReplicatedJob{2, 5};
  s.update = model::UpdateConfig{0,
                                 model::Nanoseconds(1),
                                 model::UpdateFailureAction::rollback,
                                 model::Nanoseconds(2),
                                 0.25,
                                 model::UpdateOrder::start_first};
  s.rollback = model::UpdateConfig{2,
                                   model::Nanoseconds(3),
                                   model::UpdateFailureAction::proceed,
                                   model::Nanoseconds(4),
                                   0.5,
                                   model::UpdateOrder::start_first};
  s.endpoint = model::EndpointSpec{model::EndpointMode::dnsrr, {kPort}};
  s.owner = "shop";
  s.as_given = {{"/UpdateConfig/Delay", "0"}};
  return s;
}

inline model::Service service() {
  const model::Rollout update{model::Rollout::Kind::rollback,
                              model::Rollout::Phase::paused,
                              {7},
                              {8},
                              9,
                              2,
                              true,
                              3,
                              5,
                              1,
                              "paused",
                              "node2",
                              true};
  const model::DependencyWait wait{{"db", model::Dependency::Condition::healthy},
                                   model::DependencyWait::Reason::failed};
  const model::JobStatus job{4,    {5}, true,     model::ScheduleState{{6}, {7}, {8}, {9}},
                             true, 2,   "failed", "no zone"};
  return {{{6, 7}}, kMeta, "web", 4, 3, update, {kPort}, {kAddress}, job, wait, {{{{3, 4}}, {10}}}};
}

inline model::Task task() {
  model::Task t;
  t.id = {{8, 9}};
  t.meta = kMeta;
  t.service = {{6, 7}};
  t.service_name = "web";
  t.slot = 2;
  t.slot.node = {{10, 11}};  // a real slot has only one of the two
  t.spec_version = 4;
  t.node = {{10, 11}};
  t.desired = model::TaskState::shutdown;
  t.status = {model::TaskState::failed,
              {5},
              {6},
              "started",
              {{{model::ConditionKind::failed, "exit 1"}}},
              model::ContainerStatus{std::string(64, 'a'), 4711, 137}};
  t.start_at = {12};
  t.start_after = {{13, 14}};
  t.made_for.rollout = true;
  t.stops_for.successor = true;
  t.made_for.restart = true;
  t.stops_for.lost_node = true;
  t.stops_for.rebalance = true;
  t.gave_up = true;
  t.expected_volumes = {"data"};
  t.awaits_expected_volumes = true;
  t.volumes = {{{{1, 2}}, "data", 1}};
  t.generic_resources = {{"gpu", 1, "a"}};
  t.status.binds_files_only = true;
  t.status.interrupted = true;
  t.returns_to = t.node;
  t.is_first_failure = true;
  t.volume_driver = "volume-btrfs";
  t.data = {{"data", {{1, 2}}, 3, true, {{4, 5}}}};
  t.resumes_on = {{6, 7}};
  t.observes_volumes = true;
  t.expected_shares = {"/srv/media"};
  t.status.has_image_files = true;
  t.status.listening_ports = {80};
  t.former_ports = {81};
  t.served_ports = {82};
  t.is_fenced = true;
  t.status.unwritten_folders = {"web_conf"};
  t.status.reloaded_version = 2;
  t.status.conditions.set(
      {model::ConditionKind::unhealthy, "sick", {true, true, true, true, true, true}, {80, 81}});
  t.status.nonlocal_volumes = {"share"};
  t.status.anonymous_volumes = {"web.1.anon-data-1a2b3c4d"};
  t.status.health_checked = true;
  t.status.host_ports = {kPort};
  t.status.local_address = {0xac110002};
  t.status.reserves_addresses = true;
  t.addresses = {kAddress};
  return t;
}

inline model::Network network() {
  const model::Cidr subnet{{0x0a000100}, 24};
  model::NetworkSpec spec{"backend", "other", {{"a", "b"}},       {{"c", "d"}},
                          true,      subnet,  {{0x0a000180}, 25}, {0x0a000101}};
  spec.auxiliary = {{"printer", "10.0.1.9"}};
  spec.more_subnets.push_back(
      {{{0x0a000200}, 24}, {{0x0a000280}, 25}, {0x0a000201}, {{"router", "10.0.2.9"}}});
  spec.internal = true;
  spec.owner = "shop";
  return {{{15, 16}}, kMeta,        spec,
          true,       subnet,       spec.gateway,
          4097,       {0x0a000185}, model::NetworkScope::swarm};
}

inline model::Config config() {
  model::FileSpec spec{"site.conf", {{"a", "b"}}, std::string("x\0\xff", 3), "golang"};
  spec.owner = "shop";
  return {{{22, 23}}, kMeta, spec};
}

}  // namespace skep::samples
