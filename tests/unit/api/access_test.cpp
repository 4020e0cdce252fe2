// Tests what each role may call, see and ask for.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/post.hpp>
#include <boost/asio/write.hpp>
#include <catch2/catch.hpp>
#include <set>
#include <sstream>

#include "core/store/draft.hpp"
#include "tests/unit/api/api_world.hpp"

namespace skep::api::test {
namespace {

// The routes that the roles `read` and `deploy` may call. All other routes must need `admin`.
constexpr char kOpenToRead[] = R"(
  GET:/_ping GET:/version GET:/info GET:/events GET:/swarm GET:/nodes GET:/nodes/{id}
  GET:/services GET:/services/{id} GET:/services/{id}/logs GET:/tasks GET:/tasks/{id} GET:/tasks/{id}/logs
  GET:/skep/v1/task-logs
  GET:/containers/json GET:/containers/{id}/json GET:/containers/{id}/logs GET:/containers/{id}/top
  GET:/containers/{id}/stats POST:/containers/{id}/wait GET:/images/json GET:/images/{name...}/json
  GET:/networks GET:/networks/{id} GET:/volumes GET:/volumes/{name...} GET:/configs GET:/configs/{id}
  GET:/skep/v1/watch GET:/skep/v1/status GET:/skep/v1/status/node GET:/skep/v1/stacks/{name}/history
  GET:/skep/v1/load GET:/skep/v1/load/node GET:/skep/v1/survival
  GET:/skep/v1/placement-groups GET:/skep/v1/volume-records GET:/skep/v1/backups
  GET:/skep/v1/backups/volumes GET:/skep/v1/drivers GET:/skep/v1/standbys GET:/skep/v1/addresses GET:/skep/v1/progress
  GET:/skep/v1/volume-nodes POST:/skep/v1/ui/links POST:/skep/v1/ui/logout POST:/skep/v1/ui/tickets
  POST:/skep/v1/ui/connections
  GET:/secrets GET:/secrets/{id} GET:/plugins GET:/plugins/{name...}/json GET:/skep/v1/plugins
  GET:/skep/v1/images GET:/skep/v1/https GET:/skep/v1/logs GET:/skep/v1/stats GET:/skep/v1/stats/node
  GET:/skep/v1/stats/history GET:/skep/v1/stats/history/node GET:/skep/v1/timeline/node
  GET:/metrics GET:/metrics/cadvisor
)";
constexpr char kOpenToDeploy[] = R"(
  POST:/services/create POST:/services/{id}/update DELETE:/services/{id}
  POST:/containers/{id}/stop POST:/containers/{id}/kill DELETE:/containers/{id}
  POST:/containers/{id}/exec POST:/exec/{id}/start POST:/exec/{id}/resize GET:/exec/{id}/json
  POST:/containers/{id}/attach POST:/containers/{id}/resize
  GET:/containers/{id}/archive PUT:/containers/{id}/archive
  POST:/containers/create POST:/containers/prune POST:/containers/{id}/start POST:/containers/{id}/restart
  POST:/containers/{id}/pause POST:/containers/{id}/unpause POST:/containers/{id}/rename POST:/containers/{id}/update
  POST:/images/create DELETE:/images/{name...} GET:/distribution/{name...}/json POST:/auth
  GET:/images/get GET:/images/{name...}/get POST:/images/{name...}/push POST:/images/prune POST:/build/prune GET:/system/df
  POST:/networks/create POST:/networks/prune DELETE:/networks/{id}
  POST:/networks/{id}/connect POST:/networks/{id}/disconnect
  POST:/volumes/create POST:/volumes/prune DELETE:/volumes/{name...}
  POST:/configs/create POST:/configs/{id}/update DELETE:/configs/{id}
  POST:/secrets/create POST:/secrets/{id}/update DELETE:/secrets/{id}
  POST:/skep/v1/stacks/{name}/deploy POST:/skep/v1/stacks/{name}/rollback POST:/skep/v1/compose
  POST:/skep/v1/services/{id}/promote POST:/skep/v1/services/{id}/rebalance
  POST:/skep/v1/services/{id}/run POST:/skep/v1/services/{id}/one-off POST:/skep/v1/volumes/{name}/conflicts
  POST:/skep/v1/stacks/{name}/stop POST:/skep/v1/stacks/{name}/start POST:/skep/v1/stacks/{name}/backup POST:/skep/v1/image-check
  POST:/skep/v1/net/audit POST:/skep/v1/net/check POST:/skep/v1/net/trace
  POST:/skep/v1/images/{name...} GET:/skep/v1/blobs GET:/skep/v1/blobs/{digest} POST:/skep/v1/blobs/{digest}
  POST:/skep/v1/volume-leases POST:/skep/v1/volume-leases/{id}/keep GET:/skep/v1/volume-leases/{id}
  DELETE:/skep/v1/volume-leases/{id} POST:/skep/v1/volumes/{name}/refill DELETE:/skep/v1/stacks/{name}/volumes
  POST:/build POST:/build/cancel POST:/commit POST:/session POST:/grpc
)";

std::set<std::string> words_in(const char* text) {
  std::istringstream lines(text);
  std::set<std::string> words;
  for (std::string word; lines >> word;) words.insert(word);
  return words;
}

bool is_refused(const Response& response) {
  return response.status == 403 && response.body.find("needs the role") != std::string::npos;
}

TEST_CASE("every route refuses exactly the roles below its permission") {
  std::set<std::string> read = words_in(kOpenToRead);
  std::set<std::string> deploy = words_in(kOpenToDeploy);
  ApiWorld world;
  for (const Route& route : Dispatcher().routes()) {
    const std::string method(route.method);
    std::string path(route.pattern);
    const std::string entry = method + ":" + path;
    const Role lowest = read.erase(entry)     ? Role::read
                        : deploy.erase(entry) ? Role::deploy
                                              : Role::admin;
    for (size_t open = 0; (open = path.find('{')) != std::string::npos;) {
      path.replace(open, path.find('}') - open + 1, "x");
    }
    for (const Role role : {Role::read, Role::deploy, Role::admin}) {
      INFO(entry << " as " << model::role_name(role));
      world.principal = {"user:ann", role};
      CHECK(is_refused(world.ask(method, path)) == (role < lowest));
    }
  }
  CHECK(read == std::set<std::string>());
  CHECK(deploy == std::set<std::string>());
}

TEST_CASE("no spelling of a path gets past its permission") {
  ApiWorld world;
  world.principal = {"user:ann", Role::deploy};
  for (const char* target : {"/v1.47/swarm/unlockkey", "//swarm//unlockkey/", "/swarm/%75nlockkey",
                             "http://host/swarm/unlockkey?x=/_ping"}) {
    CHECK(told(world.ask("GET", target)) ==
          "403 GET /swarm/unlockkey needs the role admin, but user:ann has the role deploy");
  }
}

// A manager with one object of each kind. "SECRET" is wherever `read` must not look. The service
// `web` and the container `c1` have a volume with options, but only in the service's previous spec.
struct RolesWorld : ManagerWorld {
  RolesWorld() {
    model::ServiceSpec plain{.name = "web"};
    plain.task.container.image = "app";
    plain.task.container.env = {"A=SECRET"};
    model::ServiceSpec previous = plain;
    model::Mount& mount = previous.task.container.mounts.emplace_back();
    mount.target = "/t";
    mount.volume = model::VolumeOptions();
    mount.volume->driver = model::VolumeDriverConfig{"local", {{"o", "password=SECRET"}}};
    const model::Service service{
        .id = {{5, 5}}, .name = "web", .spec_version = 2, .previous_spec_version = 1};
    store::Draft draft(cluster.store);
    draft.put(model::Cluster{.id = {{1, 1}},
                             .worker_token = "TOKEN",
                             .manager_token = "TOKEN",
                             .feature_level = model::kNewestFeatureLevel});
    draft.put_spec({service.id, 1}, previous);
    draft.put_spec({service.id, 2}, plain);
    draft.put(service);
    draft.put(
        model::Task{.id = task, .service = service.id, .service_name = "web", .spec_version = 2});
    draft.put(model::Config{.id = {{7, 7}}, .spec = {.name = "site", .data = "SECRET"}});
    cluster.store.apply(1, draft.transaction({1}));
    volumes.add("data").options = {{"o", "password=SECRET"}};
    agent::Container& first = add_container("c1");
    first.spec = previous.task.container;
    first.env = {"A=SECRET"};
    add_container("plain");
    add_container("hosted").networks = {{.name = "host"}};
  }

  bool shows(Role role, const std::string& path, const std::string& text) {
    principal.role = role;
    const Response response = ask("GET", path);
    REQUIRE(response.status == 200);
    return response.body.find(text) != std::string::npos;
  }

  // Whether the request is refused to `deploy`. Also checks that `admin` isn't refused.
  bool needs_admin(const std::string& path, const std::string& body) {
    principal.role = Role::admin;
    CHECK_FALSE(is_refused(ask("POST", path, body)));
    principal.role = Role::deploy;
    return is_refused(ask("POST", path, body));
  }

  const model::TaskId task{{6, 6}};
};

TEST_CASE("read sees no environment, config data or volume options, and only admin sees tokens") {
  RolesWorld world;
  const std::vector<std::string> paths = {"/services",
                                          "/services/web?insertDefaults=1",
                                          "/tasks",
                                          "/tasks/" + world.task.str(),
                                          "/containers/c1/json",
                                          "/volumes",
                                          "/volumes/data",
                                          "/configs",
                                          "/configs/site"};
  for (const std::string& path : paths) {
    INFO(path);
    const std::string secret = path.starts_with("/configs") ? "U0VDUkVU" : "SECRET";  // base64
    CHECK(world.shows(Role::deploy, path, secret));
    CHECK_FALSE(world.shows(Role::read, path, secret));
  }
  CHECK(world.shows(Role::admin, "/swarm", "TOKEN"));
  CHECK_FALSE(world.shows(Role::deploy, "/swarm", "TOKEN"));
  CHECK_FALSE(world.shows(Role::read, "/swarm", "TOKEN"));
}

TEST_CASE("deploy can neither create nor update a service that reaches beyond its containers") {
  RolesWorld world;
  const std::string path =
      GENERATE(as<std::string>(), "/services/create", "/services/web/update?version=1");
  // The arguments are further fields of the container and of the task template.
  const auto needs_admin = [&](const std::string& container, const std::string& task = "") {
    return world.needs_admin(
        path, R"({"Name":"web","TaskTemplate":{)" + task + R"("ContainerSpec":{)" + container +
                  R"("Image":"app@sha256:)" + std::string(64, 'a') + R"("}}})");
  };
  CHECK_FALSE(needs_admin(R"("Mounts":[{"Type":"volume","Source":"data","Target":"/t"}],)"
                          R"("CapabilityDrop":["ALL"],"Privileges":{"NoNewPrivileges":true},)",
                          R"("LogDriver":{"Name":"local"},)"));
  CHECK(needs_admin(R"("Mounts":[{"Type":"bind","Source":"/","Target":"/t","ReadOnly":true}],)"));
  CHECK(needs_admin(
      R"("Mounts":[{"Type":"volume","Target":"/t",)"
      R"("VolumeOptions":{"DriverConfig":{"Options":{"device":"/","o":"bind","type":"none"}}}}],)"));
  CHECK(needs_admin(R"("CapabilityAdd":["CAP_SYS_ADMIN"],)"));
  CHECK(needs_admin(R"("OomScoreAdj":-1000,)"));
  CHECK(needs_admin(R"("Privileges":{"Seccomp":{"Mode":"unconfined"}},)"));
  CHECK(needs_admin(R"("Privileges":{"AppArmor":{"Mode":"disabled"}},)"));
  CHECK(needs_admin("", R"("Networks":[{"Target":"host"}],)"));
  CHECK(needs_admin("",
                    R"("Networks":[{"Target":"lan","DriverOpts":{"skep.address":"10.0.0.5"}}],)"));
  CHECK(needs_admin(
      "", R"("LogDriver":{"Name":"syslog","Options":{"syslog-address":"unix:///run/x"}},)"));
}

TEST_CASE("deploy can't create a network on the nodes' LAN") {
  RolesWorld world;
  CHECK(world.needs_admin("/networks/create", R"({"Name":"lan","Driver":"macvlan"})"));
}

TEST_CASE("deploy can't reach beyond its containers through a stack either") {
  RolesWorld world;
  const auto needs_admin = [&](const std::string& labels, const std::string& container) {
    return world.needs_admin("/skep/v1/stacks/app/deploy",
                             R"({"ResolveImage":"never","Services":[{"Name":"app_a","Labels":{)" +
                                 labels + R"(},"TaskTemplate":{"ContainerSpec":{)" + container +
                                 R"("Image":"a"}}}]})");
  };
  CHECK_FALSE(needs_admin("", ""));
  CHECK(needs_admin(R"("skep.privileged":"true")", ""));
  CHECK(needs_admin("", R"("Mounts":[{"Type":"bind","Source":"/","Target":"/t"}],)"));
}

// Regression: the stored template was kept with its rights, so removing the label revoked nothing.
TEST_CASE("an update that changes only a label gives or takes what the label grants") {
  RolesWorld world;
  const bool before = GENERATE(true, false);
  model::ServiceSpec spec{.name = "web"};
  spec.task.container.image = kPinnedApp;
  spec.task.container.privileged = before;
  model::Service service = *world.cluster.store.service_by_name("web");
  service.spec_version = 3;
  store::Draft draft(world.cluster.store);
  draft.put_spec({service.id, 3}, spec);
  draft.put(service);
  world.cluster.store.apply(2, draft.transaction({2}));
  const std::string body =
      R"({"Name":"web","Labels":{"skep.privileged":")" + std::string(before ? "false" : "true") +
      R"("},"TaskTemplate":{"ContainerSpec":{"Image":")" + spec.task.container.image + R"("}}})";
  REQUIRE(world.ask("POST", "/services/web/update?version=2", body).status == 200);
  CHECK(world.cluster.updated_service.task.container.privileged == !before);
}

// Regression: with options that drop ps's header, the error quoted a line about any process of the
// node.
TEST_CASE("only admin gives options to ps") {
  RolesWorld world;
  world.principal.role = Role::deploy;
  CHECK(is_refused(world.ask("GET", "/containers/plain/top?ps_args=-p+1+-o+args%3D+e")));
  CHECK_FALSE(is_refused(world.ask("GET", "/containers/plain/top")));
}

TEST_CASE("deploy can neither create nor start a standalone container that reaches beyond itself") {
  RolesWorld world;
  const auto needs_admin = [&](const std::string& host) {
    return world.needs_admin("/containers/create",
                             R"({"Image":"app","HostConfig":{)" + host + "}}");
  };
  CHECK_FALSE(needs_admin(R"("Binds":["data:/t"],"NetworkMode":"none")"));
  agent::Container& other = world.add_container("bound");
  other.spec.mounts = {{.type = model::MountType::bind, .source = "/", .target = "/t"}};
  other.mounts = {{.source = "/", .target = "/t"}};
  for (const char* host : {R"("Binds":["/:/t"])", R"("Privileged":true)", R"("PidMode":"host")",
                           R"("NetworkMode":"host")", R"("CapAdd":["SYS_ADMIN"])",
                           R"("Devices":[{"PathOnHost":"/dev/sda"}])", R"("VolumesFrom":["bound"])",
                           R"("SecurityOpt":["seccomp=unconfined"])"}) {
    INFO(host);
    CHECK(needs_admin(host));
  }
  CHECK_FALSE(needs_admin(R"("NetworkMode":"container:plain")"));
  CHECK(needs_admin(R"("NetworkMode":"container:hosted")"));
  CHECK(needs_admin(R"("NetworkMode":"container:bound")"));
  agent::StandaloneRecord record;
  record.spec.task.container = other.spec;
  other.standalone = std::make_shared<const agent::StandaloneRecord>(record);
  CHECK(world.needs_admin("/containers/bound/start", ""));
  CHECK(world.needs_admin("/containers/bound/update", "{}"));
}

TEST_CASE("a standalone container can't pose as a task by its labels") {
  ApiWorld world;
  agent::Container& container = world.add_container("c1");
  container.labels["com.docker.swarm.task.id"] = "t1";
  const std::string tasks = R"({"is-task":["true"]})";
  CHECK(world.ask_filtered("GET", "/containers/json", tasks).body != "[]");
  container.standalone = std::make_shared<const agent::StandaloneRecord>();
  CHECK(world.ask_filtered("GET", "/containers/json", tasks).body == "[]");
}

TEST_CASE("deploy gets no more through a rollback, a volume or an exec") {
  RolesWorld world;
  CHECK(world.needs_admin("/services/web/update?version=1&rollback=previous", ""));
  CHECK(world.ask("POST", "/services/web/update?version=2&rollback=previous").status == 409);
  CHECK(world.needs_admin("/volumes/create", R"({"Name":"root","DriverOpts":{"device":"/"}})"));
  CHECK_FALSE(world.needs_admin("/volumes/create", R"({"Name":"plain"})"));
  CHECK_FALSE(world.needs_admin("/containers/plain/exec", R"({"Cmd":["sh"]})"));
  CHECK(world.needs_admin("/containers/plain/exec", R"({"Cmd":["sh"],"Privileged":true})"));
  CHECK(world.needs_admin("/containers/hosted/exec", R"({"Cmd":["sh"]})"));
  CHECK(world.needs_admin("/containers/c1/exec", R"({"Cmd":["sh"]})"));
  CHECK(world.needs_admin("/exec/of-an-admin/start", "{}"));
}

TEST_CASE("other work runs between the requests of a lesser role, but an admin's don't wait") {
  ApiWorld world;
  world.principal.role = GENERATE(Role::deploy, Role::admin);
  std::string order;  // R: a request's handler; o: other work, which became ready meanwhile
  world.volumes.while_removed = [&](const std::string&) {
    order += 'R';
    asio::post(world.loop(), [&] { order += 'o'; });
  };
  const std::string request = "DELETE /volumes/x HTTP/1.1\r\n\r\n";
  std::vector<asio::local::stream_protocol::socket> clients;
  while (clients.size() < 4)
    asio::write(clients.emplace_back(world.connect()), asio::buffer(request));
  world.loop().restart();
  while (order.size() < 8) REQUIRE(world.loop().run_one_for(std::chrono::seconds(30)) == 1);
  CHECK(order == (world.principal.role == Role::admin ? "RRRRoooo" : "RoRoRoRo"));
  clients.clear();
  world.loop().poll();
}

}  // namespace
}  // namespace skep::api::test
