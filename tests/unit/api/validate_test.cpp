// Tests each validation rule for specs, and that its error names the field.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/validate.hpp"

#include <catch2/catch.hpp>

#include "core/model/feature_level.hpp"
#include "core/rules/files.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "core/rules/roles.hpp"
#include "core/rules/service_warnings.hpp"

namespace skep::model {
namespace {

ServiceSpec good() {
  ServiceSpec spec;
  spec.name = "web";
  spec.task.container.image = "httpd:2.4.34";
  return spec;
}

void check_refused(const ServiceSpec& spec, const std::string& field) {
  const Status status = validate_service_spec(spec);
  INFO(field);
  REQUIRE_FALSE(status);
  CHECK(status.error().kind == ErrorKind::invalid);
  CHECK(status.error().message.starts_with(field + ":"));
}

TEST_CASE("a service's setting among its containers' labels is told where it belongs") {
  ServiceSpec spec = good();
  spec.task.container.labels["skep.publish.allow"] = "192.0.2.1";
  CHECK_THAT(validate_service_spec(spec).error().message, Catch::Contains("deploy.labels"));
}

TEST_CASE("a cluster's durations are at most ten years, so that no date overflows") {
  for (const auto field : {&ClusterSpec::node_cert_expiry, &ClusterSpec::heartbeat_period}) {
    ClusterSpec spec;
    spec.*field = std::chrono::hours(87'600);
    CHECK(validate_cluster_spec(spec));
    spec.*field = std::chrono::hours(87'601);
    CHECK_FALSE(validate_cluster_spec(spec));
  }
}

TEST_CASE("a service drains for 20 s if Traefik sends requests straight to its tasks") {
  const auto milliseconds = [](Labels labels) {
    labels.emplace("traefik.http.routers.web.rule", "Path(`/`)");
    return drain_time(labels).value().count() / 1'000'000;
  };
  CHECK(milliseconds({}) == 20'000);
  CHECK(milliseconds({{"traefik.enable", "True"}, {"traefik.swarm.lbswarm", "false"}}) == 20'000);
  CHECK(milliseconds({{"traefik.swarm.lbswarm", "true"}}) == 250);
  CHECK(milliseconds({{"traefik.docker.LBSwarm", "1"}}) == 250);
  CHECK(milliseconds({{"traefik.enable", "false"}}) == 250);
  CHECK(milliseconds({{"skep.drain-time", "1s"}}) == 1000);
  CHECK(drain_time({{"traefiks", "true"}}).value() == kDrainDefault);
}

TEST_CASE("a service behind Traefik gets a warning if an update stops all its tasks at once") {
  ServiceSpec spec = good();
  const auto warns = [&] { return !service_warnings(spec).empty(); };
  CHECK_FALSE(warns());
  spec.labels["traefik.enable"] = "true";
  CHECK(warns());
  spec.mode = Replicated{2};
  CHECK_FALSE(warns());
  spec.update.emplace().parallelism = 0;
  CHECK(warns());
  spec.update->order = UpdateOrder::start_first;
  CHECK_FALSE(warns());
}

TEST_CASE("a router gets a warning while it has only networks on which its label has no effect") {
  ServiceSpec spec = good();
  spec.task.container.router = true;
  CHECK(service_warnings(spec).at(0).starts_with("the label skep.router has no effect"));
  for (const char* network : {"bridge", "host", "none"}) {
    spec.task.networks.assign(1, NetworkAttachment{network});
    CHECK_FALSE(router_warning(spec.task).empty());
  }
  spec.task.networks.assign(1, NetworkAttachment{"front"});
  CHECK(service_warnings(spec).empty());
}

TEST_CASE("a plain service is accepted, named or not") {
  ServiceSpec spec = good();
  CHECK(validate_service_spec(spec));
  spec.name.clear();
  CHECK(validate_service_spec(spec));
}

TEST_CASE("a service name is a DNS label with underscores and dots") {
  for (const char* name : {"-web", "web-", "we b", "web..1", "wéb"}) {
    ServiceSpec spec = good();
    spec.name = name;
    check_refused(spec, "Name");
  }
  ServiceSpec spec = good();
  spec.name = std::string(63, 'a');
  CHECK(validate_service_spec(spec));
  spec.name += "a";
  check_refused(spec, "Name");
}

TEST_CASE("a health check needs a command or none at all, and times of 1 ms or more") {
  const std::string field = "TaskTemplate.ContainerSpec.Healthcheck.";
  ServiceSpec spec = good();
  HealthCheck& check = spec.task.container.health_check.emplace();
  using Test = std::vector<std::string>;
  for (const Test& test : {Test{"CMD"}, Test{"CMD-SHELL", " "}, Test{"curl", "localhost"}}) {
    check.test = test;
    check_refused(spec, field + "Test");
  }
  for (const Test& test : {Test{}, Test{"NONE"}, Test{"CMD", "true"}}) {
    check.test = test;
    CHECK(validate_service_spec(spec));
  }
  const std::pair<const char*, Nanoseconds*> times[] = {{"Interval", &check.interval},
                                                        {"Timeout", &check.timeout},
                                                        {"StartPeriod", &check.start_period},
                                                        {"StartInterval", &check.start_interval}};
  for (const auto& [name, time] : times) {
    *time = Nanoseconds(999'999);
    check_refused(spec, field + name);
    *time = Nanoseconds(1'000'000);
  }
  CHECK(validate_service_spec(spec));
  check.retries = -1;
  check_refused(spec, field + "Retries");
}

TEST_CASE("resources below what the kernel can enforce are rejected") {
  ServiceSpec spec = good();
  spec.task.limits = Resources{0, 4 * 1024 * 1024 - 1, 0};
  check_refused(spec, "TaskTemplate.Resources.Limits.MemoryBytes");
  spec.task.limits = Resources{999'999, 0, 0};
  check_refused(spec, "TaskTemplate.Resources.Limits.NanoCPUs");
  spec.task.limits = Resources{0, 0, -1};
  check_refused(spec, "TaskTemplate.Resources.Limits.Pids");
  spec.task.limits = Resources{1'000'000, 4 * 1024 * 1024, 10};
  CHECK(validate_service_spec(spec));
  spec.task.reservations = Resources{0, 8 * 1024 * 1024, 0};
  check_refused(spec, "TaskTemplate.Resources.Reservations.MemoryBytes");
}

TEST_CASE("a swap limit needs a memory limit, and swappiness is a percentage") {
  ServiceSpec spec = good();
  spec.task.container.swap_bytes = 0;
  check_refused(spec, "TaskTemplate.Resources.SwapBytes");
  spec.task.limits = Resources{.memory_bytes = 64 << 20};
  CHECK(validate_service_spec(spec));
  for (const int64_t bad : {int64_t{-2}, int64_t{INT64_MAX}}) {
    spec.task.container.swap_bytes = bad;
    check_refused(spec, "TaskTemplate.Resources.SwapBytes");
  }
  spec = good();
  spec.task.container.swappiness = 101;
  check_refused(spec, "TaskTemplate.Resources.MemorySwappiness");
}

TEST_CASE("an SELinux label can't smuggle in a mount option") {
  ServiceSpec spec = good();
  spec.task.container.privileges.selinux = {.type = "spc_t", .level = "s0:c1,c2"};
  CHECK(validate_service_spec(spec));
  spec.task.container.privileges.selinux.level = "s0\",upperdir=/etc";
  check_refused(spec, "TaskTemplate.ContainerSpec.Privileges.SELinuxContext");
}

TEST_CASE("durations are not negative and the ratio is between 0 and 1") {
  ServiceSpec spec = good();
  spec.task.restart.emplace().delay = Nanoseconds(-1);
  check_refused(spec, "TaskTemplate.RestartPolicy.Delay");
  spec = good();
  spec.update.emplace().max_failure_ratio = 1.5;
  check_refused(spec, "UpdateConfig.MaxFailureRatio");
  spec = good();
  spec.rollback.emplace().failure_action = UpdateFailureAction::rollback;
  CHECK(validate_service_spec(spec));
}

TEST_CASE("durations are short enough to be added to a date") {
  ServiceSpec spec = good();
  spec.task.container.stop_grace_period = std::chrono::hours(87'600);
  CHECK(validate_service_spec(spec));
  spec.task.container.stop_grace_period = std::chrono::hours(2'500'000);
  check_refused(spec, "TaskTemplate.ContainerSpec.StopGracePeriod");
  spec = good();
  spec.update.emplace().delay = std::chrono::hours(2'500'000);
  check_refused(spec, "UpdateConfig.Delay");
}

TEST_CASE("a stop signal must be valid for a container") {
  ServiceSpec spec = good();
  for (const char* signal : {"SIGTERM", "term", "SIGIOT", "Cld", "poll", "15", "64", "SIGRTMIN",
                             "RTMIN+3", "SIGRTMAX-1"}) {
    INFO(signal);
    spec.task.container.stop_signal = signal;
    CHECK(validate_service_spec(spec));
  }
  for (const char* none : {"SIGTREM", "0", "65", "-1", "SIG", "RTMIN-1", "RTMAX+1", "RTMIN+99"}) {
    INFO(none);
    spec.task.container.stop_signal = none;
    check_refused(spec, "TaskTemplate.ContainerSpec.StopSignal");
  }
}

TEST_CASE("a name can't add lines to a container's hosts file or resolv.conf") {
  ServiceSpec spec = good();
  spec.task.container.dns.emplace().search = {"a\nnameserver 10.0.0.9"};
  check_refused(spec, "TaskTemplate.ContainerSpec.DNSConfig.Search");
  spec.task.container.hostname = "a\n10.0.0.9 db";
  check_refused(spec, "TaskTemplate.ContainerSpec.Hostname");
}

TEST_CASE("constraints and labels are validated when set, but preferences are not") {
  ServiceSpec spec = good();
  spec.task.placement.emplace().constraints = {"node.rol==worker"};
  check_refused(spec, "TaskTemplate.Placement.Constraints");
  spec = good();
  // Like Docker, which spreads over labels and ignores anything else.
  spec.task.placement.emplace().spread_over = {"node.role", "anything"};
  CHECK(validate_service_spec(spec));
  spec = good();
  spec.labels = {{"skep.unknown", "1"}};
  check_refused(spec, "Labels");
}

TEST_CASE("image references are checked for syntax") {
  const std::string digest = "@sha256:" + std::string(64, 'a');
  for (const std::string& good_one :
       {std::string("httpd"), std::string("httpd:2.4.34"), "httpd" + digest,
        std::string("team/app"), std::string("example.org:5000/team/app_x:V1-2"),
        std::string("localhost/app"), "example.org/a/b__c-d.e:t" + digest}) {
    INFO(good_one);
    CHECK(validate_image_reference("Image", good_one));
  }
  for (const std::string& bad :
       {std::string(""), std::string("Httpd"), std::string("httpd:"), std::string("a//b"),
        std::string("/a"), std::string("a b"), std::string("a@sha256:12"), std::string("a..b"),
        std::string("example.org:x/a"), std::string("a:-x")}) {
    INFO(bad);
    CHECK_FALSE(validate_image_reference("Image", bad));
  }
}

TEST_CASE("start-first gets a warning if the tasks write to a local volume") {
  ServiceSpec spec = good();
  spec.update.emplace().order = UpdateOrder::start_first;
  spec.task.container.mounts = {{MountType::volume, "data", "/data"}};
  CHECK(service_warnings(spec).at(0).ends_with("skep.volume-overlap=allow"));
  spec.task.container.mounts[0].read_only = true;
  CHECK(service_warnings(spec).empty());
}

TEST_CASE("a secret can't be below a bind with shared propagation") {
  ContainerSpec container;
  container.mounts = {{MountType::bind, "/srv", "/shared"}};
  container.mounts[0].bind.emplace().propagation = "rshared";
  container.secrets.push_back({.id = "1", .name = "key", .target = "/shared-not/key"});
  CHECK(validate_file_references(container));
  container.secrets[0].target = "/shared/key";
  CHECK_FALSE(validate_file_references(container));
}

TEST_CASE("a chosen MAC address is unicast, and outside the prefix of internal networks") {
  const auto accepts = [](const char* mac) {
    std::vector<NetworkAttachment> networks;
    NetworkAttachment added{.target = kBridgeNetwork};
    added.options[kMacOption] = mac;
    return add_standalone_network(networks, added).has_value();
  };
  CHECK(accepts("02:00:00:00:00:0a"));
  for (const char* bad : {"02:00", "02:00:00:00:00:0g", "03:00:00:00:00:01", "00:00:00:00:00:00",
                          "02:43:00:00:00:01"}) {
    INFO(bad);
    CHECK_FALSE(accepts(bad));
  }
}

TEST_CASE("a sysctl counts as host access unless it affects only the container") {
  ContainerSpec container;
  container.sysctls["net.core.somaxconn"] = "1024";
  CHECK(host_access(container).empty());
  container.sysctls["net.netfilter.nf_conntrack_max"] = "1";
  CHECK(host_access(container) == "a sysctl that may be the node's");
}

TEST_CASE("a feature level names the first version that has it") {
  CHECK(first_version(FeatureLevel::base) == "1.0");
  CHECK(first_version(static_cast<FeatureLevel>(200)) == "(a newer version than this one)");
}

}  // namespace
}  // namespace skep::model
