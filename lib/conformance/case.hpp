// The types for writing a test case of the conformance kit, the test suite for drivers.
//
// A case is a function that takes a Run, its context. It starts drivers, calls them, and returns
// the first failed check. Checks are methods of Run, whose errors have the details for the report:
//
//     Status remove_of_a_held_volume(Run& run) {
//       SKEP_TRY_ASSIGN(Driver* const driver, run.started());
//       SKEP_TRY(run.ok(driver->call(create, {{"volume", "v"}})));
//       ...
//       return run.fails(driver->call(remove, {{"volume", "v"}}), {SKEP_E_BUSY});
//     }
//
// A Kind describes how one kind of driver creates and removes its objects (such as volumes or
// networks), so that the cases for retries, crashes and concurrency are written only once.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "lib/conformance/driver.hpp"
#include "lib/conformance/namespaces.hpp"

namespace skep::conformance {

class Kind;
class Run;

// The rule of the driver contract that a test case checks. Rules for all drivers have a number as
// their id. A rule for one kind of driver is named after the C header and the section that state
// it.
struct Rule {
  std::string_view id;        // "11", or "volume.h publish"
  std::string_view sentence;  // what must hold, for a driver's author
};

// Looks up a numbered rule of the driver contract. The rule must be one that applies to drivers,
// not only to the plugin host.
const Rule& rule(int number);

inline constexpr bool kKills = true;  // for Case::process_only

struct Case {
  std::string name;   // "volume.remove.held": kind, subject, circumstance; for --filter
  std::string about;  // the claim, as a sentence
  Rule rule;
  std::function<Status(Run&)> run;
  bool process_only = false;   // it kills helpers
  int limit_s = 60;            // after this, it is killed and fails
  const Kind* kind = nullptr;  // set by the kit for every case that runs on a kind
};

// One driver operation in the lifecycle of a test object, such as `publish` for a volume.
struct Step {
  // The step's phase. Up steps create the object and put it to use, read steps inspect it while it
  // is in use, and down steps undo the up steps in reverse. Up and down steps change state.
  enum class Place : uint8_t { up, read, down };
  Place place = Place::up;
  const host::Operation* operation = nullptr;
  std::function<json(const Object&)> request;
  // Fields, such as "time", to ignore when checking that a repeated call gives the same reply.
  std::vector<std::string> volatile_fields;
  // For a teardown step, the name of the setup operation that it undoes. If empty, the step undoes
  // the latest setup operation that is still in effect.
  std::string undoes;
};

// Tells the test cases how to exercise one kind of driver, such as volume drivers. There is one
// constant instance for each kind. [any-thread]
class Kind {
 public:
  virtual ~Kind() = default;
  virtual std::string_view name() const = 0;  // as host::Interface::kind

  // Checks that this kind of driver can be tested on this machine. Returns run.skip(reason) if the
  // machine lacks something.
  virtual Status prepare(Run&) const { return {}; }
  // Returns the test object with index `number` (from 0), and creates the external resources that
  // its first operation needs, such as a namespace. They must be under run.scratch().
  virtual Result<Object> object(Run& run, int number) const = 0;
  // The steps of a test object's lifecycle, in order: setup, reads, teardown. Includes only
  // operations that `driver` implements.
  virtual std::vector<Step> life(Driver& driver) const = 0;
  // The `restore` requests ({"id", "handle", ...}) to send after a restart: for `object`, then for
  // each object that it contains. `done` names the setup operations that have run.
  virtual std::vector<json> restore_requests(const Object& object,
                                             const std::vector<std::string>& done) const;
  // A request that creates `object` again, with the same id but different arguments. The driver
  // must fail it with EXISTS.
  virtual json altered(const Object& object) const = 0;
  // The ids of the objects that the driver lists, including duplicates.
  virtual Result<std::vector<std::string>> existing(Run& run, Driver& driver) const = 0;
  // How many objects have this id. The default counts them in existing().
  virtual Result<int64_t> count(Run& run, Driver& driver, const std::string& id) const;
  // Whether existing() lists an object once the setup operations in `done` have run.
  virtual bool exists_after(const std::vector<std::string>& done) const { return !done.empty(); }
  // External resources (mounts, interfaces, processes) that remain after all objects were removed,
  // one per line.
  virtual std::vector<std::string> left_over(Run&, Driver&) const { return {}; }
  // Lists what is wrong with `object` after the operations in `done`, such as "the mount of c1 is
  // there twice". The crash cases call this after each restart of the driver.
  virtual std::vector<std::string> wrong_with(Run& run, Driver& driver, const Object& object,
                                              const std::vector<std::string>& done) const = 0;
  // Whether the plugin host repeats all setup operations, in order, after the driver restarts. If
  // so, the `restore` operation doesn't report whether the driver has the object.
  virtual bool replayed_after_restart() const { return false; }
  virtual std::vector<Case> cases() const = 0;
};

// The driver kinds (volume, network, lb) that have conformance cases.
std::vector<const Kind*> kinds();
// The cases that apply to every driver, and the object lifecycle cases for one driver kind.
std::vector<Case> generic_cases();
std::vector<Case> life_cases(const Kind& kind);

class Run {
 public:
  Run(const Plugin& plugin, const Case& about, std::string scratch, Network network);
  Run(const Run&) = delete;
  Run& operator=(const Run&) = delete;

  const Plugin& plugin() const { return plugin_; }
  // A field of the profile (the user's JSON file about the driver), or `otherwise` if it is absent.
  json fact(std::string_view name, const json& otherwise = nullptr) const;
  const Kind& kind() const;                                // the case must have a kind
  const std::string& scratch() const { return scratch_; }  // absolute, initially empty, per case
  const std::string& unique() const { return unique_; }  // [a-z0-9]{8}, differs for every case run

  // Whether this test case runs in a network namespace that was created for it.
  Network network() const { return network_; }

  // Returns the Driver object that keeps its files in `folder`. The first call for a folder creates
  // the object, but doesn't load the driver's library. All Driver objects are destroyed before this
  // Run.
  Driver& driver(const std::string& folder = "driver");
  // Like driver(), but also ensures that it is loaded, configured and ready.
  Result<Driver*> started(const std::string& folder = "driver");
  // Restarts the driver on the same directories, as skepd would. Then tells it which objects exist,
  // by sending each of `objects` as a `restore` request. Each request must return one of the
  // statuses `with`.
  Status restart(Driver& driver, const std::vector<json>& objects,
                 std::initializer_list<skep_status> with = {SKEP_OK});

  // ---- checks. Each returns success, or an error to propagate, with the lines for the report.
  Status ok(const Outcome& outcome);
  Status ok(const Status& status, std::string_view expected);
  Status none(const std::vector<std::string>& faults, std::string_view expected);
  Status fails(const Outcome& outcome, std::initializer_list<skep_status> with);
  // Checks that the call failed with one of the statuses `with`, and that its error message
  // contains `word`.
  Status fails_naming(const Outcome& outcome, std::initializer_list<skep_status> with,
                      std::string_view word);
  // Checks that both calls succeeded with the same reply, ignoring the fields in `but`.
  Status same(const Outcome& first, const Outcome& again, const std::vector<std::string>& but = {});
  Status that(bool holds, std::string_view expected, std::string_view came);
  // These check that `holds` is true. If it isn't, the report shows what was `expected`, what
  // `came` instead, and the driver call that produced the Outcome.
  Status that(bool holds, std::string_view expected, std::string_view came, const Outcome& about);
  Status that(bool holds, std::string_view expected, const Outcome& came);
  // Sets the circumstance that is printed with any later failure, such as "killed during publish".
  void when(std::string circumstance) { when_ = std::move(circumstance); }
  // Ends the case as skipped.
  Status skip(std::string reason);

  // ---- for the test runner, not for cases
  const std::string& circumstance() const { return when_; }
  const std::optional<std::string>& skipped() const { return skipped_; }
  std::vector<Observation> take_observations();

 private:
  const Plugin& plugin_;
  const Case& case_;
  const std::string scratch_;
  const std::string unique_;
  const Network network_;
  std::vector<Observation> observations_;
  std::map<std::string, std::unique_ptr<Driver>> drivers_;
  std::string when_;
  std::optional<std::string> skipped_;
};

}  // namespace skep::conformance
