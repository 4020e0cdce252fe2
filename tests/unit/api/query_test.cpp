// Tests query parameters in every form that clients send them.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "daemon/api/handler/filters.hpp"
#include "tests/unit/api/api_world.hpp"

namespace skep::api::test {
namespace {

Request with(const char* name, const char* value) {
  Request request;
  request.query.emplace_back(name, value);
  return request;
}

TEST_CASE("a query boolean is true unless it is a case-insensitive false value") {
  for (const char* no : {"", "0", "no", "false", "none", "False", "NONE", " no "}) {
    INFO(no);
    CHECK_FALSE(with("all", no).query_flag("all"));
  }
  for (const char* yes : {"1", "true", "True", "t", "yes", "2"}) {
    INFO(yes);
    CHECK(with("all", yes).query_flag("all"));
  }
  CHECK_FALSE(Request{}.query_flag("all"));
}

TEST_CASE("a limit of -1, as docker-py sends it, means unlimited") {
  ApiWorld world;
  world.add_container("a").labels["com.docker.swarm.task.id"] = "t";
  world.add_container("b");
  world.add_container("c").state = agent::ContainerState::exited;
  const auto count = [&](const std::string& query) {
    const Response answer = world.ask("GET", "/containers/json?" + query);
    INFO(answer.body);
    REQUIRE(answer.status == 200);
    return nlohmann::json::parse(answer.body).size();
  };
  CHECK(count("limit=-1&all=0&size=0&trunc_cmd=0") == 2);
  CHECK(count("limit=-1&all=1") == 3);
  CHECK(count("limit=0") == 2);
  CHECK(count("limit=") == 2);
  CHECK(count("limit=1") == 1);
  CHECK(count("limit=5") == 3);  // a limit includes stopped ones
  CHECK(world.ask("GET", "/containers/json?limit=many").status == 400);
}

TEST_CASE("filters come as lists and as objects, and their booleans are checked") {
  ApiWorld world;
  world.add_container("a").labels["com.docker.swarm.task.id"] = "t";
  world.add_container("b");
  const auto listed = [&](const char* filters) {
    const Response answer = world.ask_filtered("GET", "/containers/json", filters);
    return answer.status == 200 ? std::to_string(nlohmann::json::parse(answer.body).size())
                                : told(answer);
  };
  CHECK(listed(R"({"name":{"^a$":true}})") == "1");
  CHECK(listed(R"({"name":["^a$"]})") == "1");
  CHECK(listed(R"({"name":[],"id":{},"status":null})") == "2");
  CHECK(listed("null") == "2");
  CHECK(listed("{}") == "2");
  CHECK(listed(R"({"is-task":["true"]})") == "1");
  CHECK(listed(R"({"is-task":{"0":true}})") == "1");
  CHECK(listed(R"({"is-task":["maybe"]})") == "400 invalid filter 'is-task=[maybe]'");
  CHECK(listed(R"({"name":"a"})").starts_with("400 filters: expected"));
  for (const char* path : {"/networks", "/volumes"}) {
    CHECK(world.ask_filtered("GET", path, R"({"dangling":["maybe"]})").status == 400);
  }
}

TEST_CASE("times may be whole, fractional or negative seconds, dates or durations") {
  const model::WallTime now{100'000'000'000};
  const auto at = [&](const char* text) {
    const Result<model::WallTime> time = time_query(with("since", text), "since", now);
    return time ? time->unix_ns : -1;
  };
  CHECK(at("") == 0);
  CHECK(at("0") == 0);
  CHECK(at("12") == 12'000'000'000);
  CHECK(at("12.5") == 12'500'000'000);
  CHECK(at("1.1234567891") == 1'123'456'789);
  CHECK(at("-2") == -2'000'000'000);
  CHECK(at("1970-01-01T00:00:03Z") == 3'000'000'000);
  CHECK(at("1m") == 40'000'000'000);
  CHECK_FALSE(time_query(with("since", "soon"), "since", now));
  CHECK_FALSE(time_query(with("since", "1000000h1000000h1000000h"), "since", now));
}

// --- filters
//
// Tests which objects a `filters` parameter matches.

Filters label_filters(const char* json) {
  Request request;
  request.query.emplace_back("filters", json);
  return Filters::parse(request, {"label"}).value();
}

TEST_CASE("all label filters must match, so a second one narrows a prune") {
  const model::Labels one{{"a", "1"}};
  const model::Labels both{{"a", "1"}, {"b", ""}};
  const Filters wanted = label_filters(R"({"label":{"a=1":true,"b":true}})");
  CHECK_FALSE(wanted.allows_label("label", {}));
  CHECK_FALSE(wanted.allows_label("label", one));
  CHECK(wanted.allows_label("label", both));
  CHECK_FALSE(label_filters(R"({"label":["a=2"]})").allows_label("label", both));
  CHECK(label_filters("{}").allows_label("label", {}));
}

TEST_CASE("name filters for containers and networks are regular expressions, as for volumes") {
  ApiWorld world;
  for (const char* name : {"web.1.x", "web.2.y", "myweb.1.z"}) {
    world.add_container(name);
    world.networks.push_back({name, name, "bridge", "", "", {}});
  }
  const auto count = [&](const char* path, const char* names) {
    const Response answer =
        world.ask_filtered("GET", path, std::string(R"({"name":)") + names + "}");
    REQUIRE(answer.status == 200);
    return nlohmann::json::parse(answer.body).size();
  };
  for (const char* path : {"/containers/json", "/networks"}) {
    CHECK(count(path, R"(["web"])") == 3);
    CHECK(count(path, R"(["^web"])") == 2);
    CHECK(count(path, R"(["^web\\.1", "\\.z$"])") == 2);
    CHECK(count(path, R"(["web("])") == 0);
  }
  // A container's name matches with or without Docker's leading slash.
  CHECK(count("/containers/json", R"(["/web"])") == 2);
  CHECK(count("/containers/json", R"(["^/web.1.x$"])") == 1);
  CHECK(count("/containers/json", R"(["/myweb.1.z"])") == 1);
}

}  // namespace
}  // namespace skep::api::test
