// Tests how the HTTPS proxy follows the sites, and that its tasks outlast those changes.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "features/https/rules/certificates.hpp"
#include "features/https/rules/names.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

// A manager and a worker with the running site a.test, on the network a.
struct ProxyWorld : World {
  ProxyWorld() : World(2) {}

  static model::ServiceSpec site(const std::string& name, const std::string& network,
                                 uint64_t replicas = 1) {
    model::ServiceSpec made = attached(name, replicas, {network});
    made.labels["skep.https"] = name + ".test";
    return made;
  }
  store::Row<model::Service> proxy() const { return store().service_by_name(https::kProxyService); }
  // The proxy's one running task.
  model::Task proxy_task() const {
    auto all = tasks(proxy()->id);
    std::erase_if(all,
                  [](const auto& one) { return one->status.state != model::TaskState::running; });
    REQUIRE(all.size() == 1);
    REQUIRE(all[0]->spec_version == proxy()->spec_version);
    return *all[0];
  }

  const model::NetworkId first_network = add_network("a").value();
  const model::ServiceId first_site = start(site("a", "a"));
  const model::Task first_task = proxy_task();
};

TEST_CASE_METHOD(ProxyWorld, "the proxy's task joins and leaves the networks of sites") {
  const model::NetworkId network = add_network("b").value();
  const model::ServiceId second = start(site("b", "b"));
  REQUIRE(proxy_task().addresses.size() == 2);
  CHECK(proxy_task().addresses[0] == first_task.addresses.at(0));
  ask([&](store::Draft& draft) {
    REQUIRE(requests::remove_service(draft, second));
    REQUIRE(requests::remove_network(draft, network));
  });
  settle();
  CHECK(proxy_task().addresses == first_task.addresses);
  CHECK(proxy_task().id == first_task.id);
}

TEST_CASE_METHOD(ProxyWorld, "the proxy comes back if it is removed, and goes with the last site") {
  REQUIRE(remove(proxy()->id));
  CHECK(proxy() != nullptr);
  REQUIRE(remove(first_site));
  CHECK(proxy() == nullptr);
  store().each<model::Config>([](const auto& left) { FAIL(left->spec.name); });
}

TEST_CASE_METHOD(ProxyWorld, "neither scaling a site nor a new leader changes the proxy") {
  REQUIRE(scale(first_site, 3));
  forget_and_replan();
  settle();
  CHECK(proxy()->spec_version == first_task.spec_version);
}

TEST_CASE_METHOD(ProxyWorld, "a site on a full network doesn't keep a new proxy from running") {
  REQUIRE(add_network("full", "192.168.0.0/29"));
  const model::ServiceId crowd = start(site("b", "full", 4));
  report(first_task, model::TaskState::failed);
  settle();
  CHECK(proxy_task().addresses.size() == 1);
  CHECK(https::name_states(store(), now()).at(1).problem.ends_with("left for the proxy"));
  create(site("c", "full", 0));
  CHECK(
      https::name_states(store(), now()).at(2).problem.starts_with("service c has no virtual IP"));
  REQUIRE(scale(crowd, 1));
  settle();
  CHECK(proxy_task().addresses.size() == 2);
}

TEST_CASE_METHOD(ProxyWorld, "the proxy stays on a site's old network as long as its tasks do") {
  const model::NetworkId network = add_network("b").value();
  REQUIRE(update(first_site, site("a", "b")));
  CHECK(proxy_task().addresses.size() == 2);
  settle();
  REQUIRE(proxy_task().addresses.size() == 1);
  CHECK(proxy_task().addresses[0].network == network);
}

TEST_CASE_METHOD(ProxyWorld, "an old task keeps its port only if the update replaces it") {
  const auto has_server = [&](const model::NetworkAddress& one, const std::string& port) {
    const auto config = store().by_name<model::Config>("skep-system-https-haproxy.cfg");
    const std::string last = config->spec.data.substr(config->spec.data.rfind("server once"));
    return last.starts_with("server once0 " + one.address.address.str() + ":" + port + " ");
  };
  const model::NetworkAddress old_task = tasks(first_site).at(0)->addresses.at(0);
  const model::NetworkAddress virtual_ip = store().service(first_site)->virtual_ips.at(0);
  model::ServiceSpec next = site("a", "a");
  next.labels["skep.https"] = "a.test:81";
  REQUIRE(update(first_site, next));
  CHECK(has_server(virtual_ip, "81"));
  next.labels["skep.https"] = "a.test:82";
  next.task.container.image = "other";
  REQUIRE(update(first_site, next));
  CHECK(has_server(old_task, "81"));
  forget_and_replan();
  settle();
  CHECK(has_server(virtual_ip, "82"));
}

TEST_CASE_METHOD(ProxyWorld, "an upgrade of the entry nodes replaces the proxy") {
  for (const size_t index : {size_t{1}, size_t{0}}) {
    CHECK(proxy_task().id == first_task.id);
    edit(node(index), [](model::Node& one) { one.description.engine_version = "99"; });
    settle();
  }
  CHECK(proxy_task().id != first_task.id);
}

TEST_CASE_METHOD(ProxyWorld, "a running task drains for longer once its service is a site") {
  const model::ServiceId id = start(attached("b", 1, {"a"}));
  REQUIRE(update(id, site("b", "a")));
  REQUIRE(tasks(id).size() == 1);
  CHECK(store().spec_of(*tasks(id)[0])->settings.drain_time == std::chrono::seconds(2));
}

TEST_CASE_METHOD(ProxyWorld, "a running task learns a new port, and only its name has a problem") {
  model::ServiceSpec spec = site("a", "a");
  spec.labels["skep.https"] = "a.test:80,b.test:8080";
  REQUIRE(update(first_site, spec));
  const model::Task task = *tasks(first_site).at(0);
  CHECK(https::routes_in(store().spec_of(task)->labels).size() == 2);
  model::TaskStatus status = task.status;
  status.conditions.set({.kind = model::ConditionKind::required_ports_closed, .ports = {8080}});
  report_status(task, status);
  CHECK_THAT(https::name_states(store(), now()).at(0).problem, !Catch::Contains("listen"));
  CHECK_THAT(https::name_states(store(), now()).at(1).problem, Catch::Contains("on port 8080"));
}

TEST_CASE_METHOD(ProxyWorld, "a site without a virtual IP is told what it needs") {
  CHECK(message_of(add_service(site("b", "bridge"))).ends_with("with --network"));
  model::ServiceSpec by_dns = site("b", "a");
  by_dns.endpoint->mode = model::EndpointMode::dnsrr;
  CHECK(message_of(add_service(by_dns)).ends_with("endpoint mode vip"));
}

TEST_CASE_METHOD(ProxyWorld, "a rule is applied once every proxy has read it") {
  model::ServiceSpec limited = site("a", "a");
  limited.labels["skep.https.allow"] = "192.0.2.0/24";
  REQUIRE(update(first_site, limited));
  model::TaskStatus status = proxy_task().status;
  for (const uint64_t behind : {1, 0}) {
    status.reloaded_version = proxy()->spec_version - behind;
    report_status(proxy_task(), status);
    CHECK(https::name_states(store(), now()).at(0).is_applied == (behind == 0));
  }
}

TEST_CASE_METHOD(ProxyWorld, "a site can't make the proxy call a service on another network") {
  REQUIRE(add_network("b"));
  start(attached("database", 1, {"b"}));
  model::ServiceSpec curious = site("a", "a");
  curious.labels["skep.https.forward-auth"] = "database:9200/_search";
  REQUIRE(update(first_site, curious));
  CHECK_THAT(https::name_states(store(), now()).at(0).problem,
             Catch::Contains("must share a network"));
  CHECK(proxy_task().addresses.size() == 1);
}

TEST_CASE_METHOD(ProxyWorld,
                 "a sticky site with too many tasks is reported, and no other loses its list") {
  model::ServiceSpec small = site("small", "a", 2), large = site("large", "a", 9);
  small.labels["skep.https.sticky"] = large.labels["skep.https.sticky"] = "true";
  for (int name = 0; name < 200; ++name)
    large.labels["skep.https"] += ",h" + std::to_string(name) + ".test";
  REQUIRE(ask(https::apply_change, model::HttpsChange{.settings = {.private_domains = {"test"}}},
              ids(), now()));
  start(small);
  start(large);
  const std::string config =
      store().by_name<model::Config>("skep-system-https-haproxy.cfg")->spec.data;
  CHECK(config.size() < size_t{600} << 10);
  CHECK_THAT(config, Catch::Contains("Set-Cookie"));
  const auto names = https::name_states(store(), now());
  CHECK_THAT(names.back().problem, !Catch::Contains("sticky"));
  CHECK_THAT(names.at(1).problem, Catch::Contains("large isn't sticky"));
}

TEST_CASE("a file of users has only bcrypt hashes of a bounded cost") {
  const std::string digest(53, 'a');
  const auto refusal = [](const std::string& text) {
    return message_of(https::parse_users_file(text));
  };
  CHECK(https::parse_users_file("# staff\r\nann:$2y$05$" + digest + "\r\n\n")->size() == 1);
  CHECK(refusal("").starts_with("it has no user"));
  CHECK(refusal("\nann:secret").starts_with("line 2 isn't a user with a bcrypt hash"));
  CHECK(refusal("ann:$2y$05$" + digest.substr(1) + "'").starts_with("line 1 isn't"));
  CHECK(refusal("a'n:$2y$05$" + digest).starts_with("line 1 needs a user's name"));
  CHECK(refusal("ann:$2y$13$" + digest).starts_with("line 1 needs a cost"));
  CHECK(refusal("a:$2y$05$" + digest + "\na:$2b$05$" + digest).starts_with("line 2 repeats"));
}

TEST_CASE_METHOD(ProxyWorld, "a name has a problem while a failed update keeps an old proxy") {
  const auto is_reported = [&] {
    return https::name_states(store(), now()).at(0).problem.starts_with("the proxy gets no new");
  };
  edit(node(0), [](model::Node& one) { one.description.engine_version = "99"; });
  CHECK(!is_reported());
  for (const auto& task : tasks(proxy()->id)) {
    if (task->id != first_task.id) report(*task, model::TaskState::failed);
  }
  CHECK(is_reported());
  start(site("b", "a"));  // any change tries the update again
  settle();
  CHECK(proxy_task().id != first_task.id);
  CHECK(!is_reported());
}

}  // namespace
}  // namespace skep::test
