// Each mistake fails the case for the rule that it breaks, and no unrelated case.
//
// Each row in rows.hpp names a fake from tests/support/fakes/wrong and the cases that must or may fail with
// it. The test fails for a fake without a row, a row without a fake, or a case that no fake fails,
// since that case might be unable to fail.
// SPDX-License-Identifier: Apache-2.0
#include <fnmatch.h>

#include <algorithm>
#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <set>
#include <sstream>
#include <string>

#include "lib/conformance/case.hpp"
#include "lib/conformance/kit.hpp"
#include "tests/integration/kit/rows.hpp"
#include "tests/unit/skip.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace {

using namespace skep::conformance;
using namespace skep::conformance::test;

std::string path_of(const std::string& fake) {
  return std::string(SKEP_TEST_WRONG) + "/wrong-" + fake + ".so";
}

KitReport report_of(const std::string& fake, Mode mode, const std::string& look, int64_t timeout_ms,
                    std::ostream& out, const std::string& profile = {}) {
  KitOptions options;
  options.file = path_of(fake);
  options.mode = mode;
  options.host_program = SKEP_TEST_PLUGIN_HOST;
  options.filter = look;
  options.timeout_ms = timeout_ms;
  options.profile = profile;
  const skep::Result<KitReport> report = run_kit(options, out);
  if (!report) FAIL(report.error().message);
  return *report;
}

void check_row(const Row& row, const std::string& look, const std::string& profile = {}) {
  std::ostringstream out;
  const KitReport report = report_of(row.fake, row.mode, look, row.timeout_ms, out, profile);
  std::set<std::string> failed;
  for (const CaseResult& result : report.cases) {
    if (result.verdict == Verdict::failed) failed.insert(result.name);
  }
  INFO(row.fake << "\n" << out.str());
  for (const std::string& name : row.must) {
    INFO("must fail: " << name);
    CHECK(failed.erase(name) == 1);
  }
  for (const std::string& name : failed) {
    INFO("failed too: " << name);
    CHECK(std::ranges::any_of(row.may, [&](const std::string& glob) {
      return fnmatch(glob.c_str(), name.c_str(), 0) == 0;
    }));
  }
}

// The kit's profile for the volume fakes.
class VolumesProfile {
 public:
  VolumesProfile() {
    std::ofstream(path()) << R"({"config": {"color": "red"},
      "unready": {"config": {"color": "red", "store": "/no/such/store"}, "names": "/no/such/store"},
      "volume": {"may_fence": true, "bad_option": {"name": "mode", "value": "wide"}}})";
  }
  std::string path() const { return folder_.file("profile.json"); }

 private:
  skep::testing::TemporaryFolder folder_;
};

void check_group(const Group& group) {
  const VolumesProfile profile;
  for (const Row& row : group.rows) {
    check_row(row, row.look.empty() ? group.look : row.look,
              row.fake.starts_with("balancer-") ? "" : profile.path());
  }
}

void check_network_group(const Group& group) {
  skep::testing::need_root();
  for (const Row& row : group.rows) check_row(row, row.look.empty() ? group.look : row.look);
}

}  // namespace

TEST_CASE("a correct driver passes everything in both modes", "[right]") {
  const VolumesProfile profile;
  for (const std::string fake : {"volumes-nothing", "balancer-nothing"}) {
    for (const Mode mode : {Mode::process, Mode::in_process}) {
      std::ostringstream out;
      const bool volumes = fake == "volumes-nothing";
      const KitReport report = report_of(fake, mode, "", 0, out, volumes ? profile.path() : "");
      INFO(out.str());
      CHECK(report.failed() == 0);
      CHECK(report.cases.size() > 40);
    }
  }
}

TEST_CASE("mistakes in the file and in loading are caught", "[loading]") {
  check_group(loading_group());
}
TEST_CASE("mistakes in tables, configuration and base operations are caught", "[base]") {
  check_group(base_group());
}
TEST_CASE("mistakes with requests and errors are caught", "[requests]") {
  check_group(request_group());
}
TEST_CASE("mistakes with completion and replies are caught", "[completion]") {
  check_group(completion_group());
  check_group(silence_group());
}
TEST_CASE("object lifecycle mistakes are caught", "[life]") {
  check_group(life_group());
  check_group(cancelled_group());
}
TEST_CASE("mistakes around restarts are caught", "[restart]") {
  check_group(restart_group());
  check_group(kill_group());
}
TEST_CASE("mistakes with volumes and holders are caught", "[volume]") {
  check_group(volume_group());
  check_group(publish_group());
  check_group(cluster_group());
}
TEST_CASE("mistakes with volume parameters are caught", "[create]") {
  check_group(create_group());
}
TEST_CASE("mistakes with snapshots are caught", "[snapshot]") {
  skep::testing::need_root();
  std::ostringstream file_systems;
  file_systems << std::ifstream("/proc/filesystems").rdbuf();
  if (file_systems.str().find("btrfs") == std::string::npos)
    skep::testing::skip("needs btrfs in the kernel");
  const Group group = snapshot_group();
  for (const Row& row : group.rows) check_row(row, group.look);
}
TEST_CASE("balancer mistakes are caught", "[lb]") {
  check_group(balancer_group());
  check_group(many_services_group());
  check_group(balancer_restart_group());
}

TEST_CASE("a correct network driver passes everything in both modes", "[right-net]") {
  skep::testing::need_root();
  for (const Mode mode : {Mode::process, Mode::in_process}) {
    std::ostringstream out;
    const KitReport report = report_of("networks-nothing", mode, "", 0, out);
    INFO(out.str());
    CHECK(report.failed() == 0);
    CHECK(report.cases.size() > 40);
  }
}
TEST_CASE("network mistakes are caught", "[network]") {
  check_network_group(network_group());
  check_network_group(traffic_group());
}
TEST_CASE("mistakes that only traffic shows are caught", "[traffic]") {
  check_network_group(tampered_group());
}
TEST_CASE("network mistakes around restarts are caught", "[network-restart]") {
  check_network_group(network_restart_group());
}

TEST_CASE("every fake has its row, and every row its fake", "[rows]") {
  std::set<std::string> rows{"volumes-nothing", "balancer-nothing", "networks-nothing"};
  for (const Group& some : all_groups()) {
    for (const Row& row : some.rows) CHECK(rows.insert(row.fake).second);
  }
  std::set<std::string> fakes;
  for (const auto& entry : std::filesystem::directory_iterator(SKEP_TEST_WRONG)) {
    const std::string name = entry.path().stem();
    fakes.insert(name.substr(std::string("wrong-").size()));
  }
  CHECK(rows == fakes);
}

TEST_CASE("every case of the kit fails with at least one fake", "[rows]") {
  // Common cases share code across kinds, so identify them without the kind.
  const auto common = [](const std::string& kind, const std::string& name) {
    return name.substr(kind.size());
  };
  std::set<std::string> cases;
  std::set<std::string> shared;
  for (const Case& one : generic_cases()) cases.insert(one.name);
  for (const Kind* const kind : kinds()) {
    const std::string name(kind->name());
    for (const Case& one : life_cases(*kind)) {
      shared.insert(one.name);
      cases.insert(common(name, one.name));
    }
    for (const Case& one : kind->cases()) CHECK(cases.insert(one.name).second);
  }
  std::set<std::string> failed;
  for (const Group& group : all_groups()) {
    for (const Row& row : group.rows) {
      for (const std::string& name : row.must) {
        const bool is_shared = shared.contains(name);
        failed.insert(is_shared ? common(name.substr(0, name.find('.')), name) : name);
      }
    }
  }
  std::set<std::string> unseen;
  std::ranges::set_difference(cases, failed, std::inserter(unseen, unseen.end()));
  for (const Exception& one : exceptions()) {
    INFO(one.cases << " is excepted (" << one.reason << "), and must be needed");
    CHECK(std::erase_if(unseen, [&](const std::string& name) {
            return fnmatch(one.cases.c_str(), name.c_str(), 0) == 0;
          }) > 0);
  }
  CHECK(unseen == std::set<std::string>());
  for (const std::string& name : failed) {
    INFO(name << " is a case of no kind");
    CHECK((cases.contains(name) || name.starts_with("generic.seen.")));
  }
}
