// Conformance cases for the snapshots of local volumes, and for sending them to another node.
//
// A second instance of the driver, with folders of its own, stands for that node.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <filesystem>
#include <set>

#include "lib/conformance/volume/volume_kind.hpp"
#include "lib/schema/json_schema.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::conformance {
namespace {

constexpr Rule kLocalSnapshotRule{
    "volume.h snapshot",
    "a snapshot keeps the files of its moment, and get lists it until it is removed"};
constexpr Rule kSendRule{
    "volume.h send", "either node can send the other the difference to a snapshot that both have"};
constexpr Rule kReceiveRule{
    "volume.h receive",
    "a stream that is cut or damaged, or a cancelled call, adds no snapshot and harms none"};
constexpr Rule kRevertRule{
    "volume.h revert",
    "revert refuses a held volume, and a volume made from a snapshot outlives it"};

constexpr std::chrono::seconds kTransferMax{30};

// A file and a link, for what a careless copy loses.
constexpr char kPrivateFile[] = "/kit-private", kLink[] = "/kit-link", kLinkTarget[] = "kit-absent";
constexpr mode_t kPrivateMode = 0600;
constexpr time_t kPrivateTime = 1'000'000'000;

// Only root can give a file away.
std::pair<uid_t, gid_t> private_owner() {
  return geteuid() == 0 ? std::pair<uid_t, gid_t>(70, 70) : std::pair(geteuid(), getegid());
}

Status write_metadata(Run& run, const std::string& folder) {
  const auto [user, group] = private_owner();
  const std::array<timespec, 2> times{{{kPrivateTime, 0}, {kPrivateTime, 0}}};
  const Descriptor file(
      open((folder + kPrivateFile).c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, kPrivateMode));
  const bool is_written = file.get() >= 0 && fchown(file.get(), user, group) == 0 &&
                          futimens(file.get(), times.data()) == 0 &&
                          (symlink(kLinkTarget, (folder + kLink).c_str()) == 0 || errno == EEXIST);
  const std::string why = std::generic_category().message(errno);
  return run.that(is_written, "the volume takes a link, and a file with an owner and a time", why);
}

Status check_metadata(Run& run, const std::string& folder) {
  const auto describe = [](uid_t user, gid_t group, mode_t mode, time_t time) {
    return fmt::format("the owner {}:{}, the mode {:o} and the modification time {}", user, group,
                       mode, time);
  };
  const auto [user, group] = private_owner();
  const std::string file = folder + kPrivateFile, link = folder + kLink,
                    written = describe(user, group, kPrivateMode, kPrivateTime);
  struct stat facts {};
  const std::string found =
      lstat(file.c_str(), &facts) == 0
          ? describe(facts.st_uid, facts.st_gid, facts.st_mode & ALLPERMS, facts.st_mtime)
          : "there is no such file";
  SKEP_TRY(run.that(found == written, file + " keeps " + written, found));
  std::error_code error;
  const std::string target = std::filesystem::read_symlink(link, error).string();
  return run.that(target == kLinkTarget, link + " stays a symbolic link to " + kLinkTarget,
                  error ? "there is no such link" : "it leads to " + target);
}

// skepd checks the options of a new volume before the driver sees them.
Status check_admits_from(Run& run, const Driver& driver, const json& options) {
  if (driver.options_schema().empty()) return {};
  SKEP_TRY_ASSIGN(const auto compiled, schema::JsonSchema::compile_text(driver.options_schema()));
  return run.ok(compiled.check_settings(options),
                "the options_schema of a driver with \"sends\" admits the option \"from\"");
}

// A volume on one of the two nodes.
struct Side {
  Run& run;
  VolumeUse use;

  static Result<Side> create(Run& run, const char* capability, const std::string& folder,
                             const json& options = json::object(),
                             const std::string& suffix = "0") {
    SKEP_TRY_ASSIGN(Driver* const driver, run.started(folder));
    if (driver->call(base("capabilities"), json::object()).field(capability) != true)
      SKEP_TRY(run.skip(std::string("the driver lacks the capability ") + capability));
    json request = volume_create(run, "kit-" + run.unique() + "-" + suffix);
    if (!options.empty()) request["options"].update(options);
    if (options.contains("from")) SKEP_TRY(check_admits_from(run, *driver, request["options"]));
    const Outcome made = driver->call(volume("create"), request);
    SKEP_TRY(run.ok(made));
    return Side{run, VolumeUse(run, *driver, request, made.field("handle"))};
  }

  // Calls `work` with the path of the volume's files.
  Status mounted(const std::function<Status(const std::string&)>& work) {
    const Outcome published = use.publish("c1", {});
    SKEP_TRY(use.check_folder(published));
    SKEP_TRY(work(published.text("path")));
    return run.ok(use.unpublish("c1", {}));
  }
  // Writes the snapshot's name into the volume, and takes the snapshot while the volume is held.
  Status take(const std::string& snapshot) {
    return mounted([&](const std::string& path) -> Status {
      SKEP_TRY(use.write(path, snapshot));
      SKEP_TRY(write_metadata(run, path));
      return run.ok(use.call("snapshot", {{"snapshot", snapshot}}));
    });
  }
  // Checks that the folder has what take() has written for this snapshot.
  Status check_files(const std::string& path, const std::string& snapshot) {
    SKEP_TRY(use.check_data(path, snapshot));
    return check_metadata(run, path);
  }
  // Checks that the volume has exactly these snapshots, each as take() has made it.
  Status has(const std::set<std::string>& snapshots) {
    const Outcome got = use.driver().call(volume("get"), {{"volume", use.name()}});
    std::set<std::string> listed;
    for (const json& one : got.field("snapshots")) {
      listed.insert(one.value("snapshot", ""));
      SKEP_TRY(check_files(one.value("path", ""), one.value("snapshot", "")));
    }
    return run.that(listed == snapshots, "the snapshots " + json(snapshots).dump(), got);
  }

  // Calls send or receive, and reads or writes `stream` as the host would. Unless `ends`, the stream stalls
  // and the call is cancelled.
  Outcome transfer(std::string_view operation, const std::string& snapshot, const std::string& from,
                   std::string& stream, bool ends = true) {
    const std::string path = run.scratch() + "/fifo";
    unlink(path.c_str());
    mkfifo(path.c_str(), 0600);
    const Descriptor reader(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
    Descriptor writer(open(path.c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC));
    json request{
        {"volume", use.name()}, {"handle", use.handle()}, {"snapshot", snapshot}, {"fifo", path}};
    if (!from.empty()) request["base"] = from;
    const uint64_t call = use.driver().begin(volume(operation), request);
    const auto deadline = std::chrono::steady_clock::now() + kTransferMax;
    std::string_view rest = stream;
    for (bool is_over = false; !is_over; use.driver().listen(1)) {
      is_over = use.driver().ended(call) || std::chrono::steady_clock::now() > deadline;
      std::array<char, 4096> piece{};
      for (ssize_t got = 0;
           operation == "send" && (got = read(reader.get(), piece.data(), piece.size())) > 0;)
        stream.append(piece.data(), static_cast<size_t>(got));
      if (operation == "send") continue;
      rest.remove_prefix(
          static_cast<size_t>(std::max<ssize_t>(0, write(writer.get(), rest.data(), rest.size()))));
      if (rest.empty() && ends) writer.reset();
      if (rest.empty() && !ends) use.driver().cancel(call);
    }
    return use.driver().wait(call, 0);
  }
  Result<std::string> send(const std::string& snapshot, const std::string& from) {
    std::string stream;
    SKEP_TRY(run.ok(transfer("send", snapshot, from, stream)));
    return stream;
  }
  Status send_to(Side& other, const std::string& snapshot, const std::string& from) {
    SKEP_TRY_ASSIGN(std::string stream, send(snapshot, from));
    return run.ok(other.transfer("receive", snapshot, from, stream));
  }
  Status revert(const std::string& snapshot) {
    SKEP_TRY(run.ok(use.call("revert", {{"snapshot", snapshot}})));
    return mounted([&](const std::string& path) { return check_files(path, snapshot); });
  }
};

Status keeps_its_moment(Run& run) {
  SKEP_TRY_ASSIGN(Side side, Side::create(run, "snapshots", "driver"));
  for (const char* snapshot : {"s1", "s2"}) SKEP_TRY(side.take(snapshot));
  SKEP_TRY(run.ok(side.use.call("snapshot", {{"snapshot", "s1"}})));
  SKEP_TRY(side.use.restart(false, {}));
  SKEP_TRY(side.has({"s1", "s2"}));
  for (int i = 0; i < 2; ++i)
    SKEP_TRY(run.ok(side.use.call("remove_snapshot", {{"snapshot", "s1"}})));
  SKEP_TRY(side.has({"s2"}));
  SKEP_TRY(run.ok(side.use.remove()));
  return run.none(run.kind().left_over(run, side.use.driver()), "nothing is left of its snapshots");
}

Status there_and_back(Run& run) {
  SKEP_TRY_ASSIGN(Side first, Side::create(run, "sends", "driver"));
  SKEP_TRY_ASSIGN(Side second, Side::create(run, "sends", "second"));
  for (const char* snapshot : {"s1", "s2"}) SKEP_TRY(first.take(snapshot));
  SKEP_TRY(first.send_to(second, "s1", ""));
  SKEP_TRY(first.send_to(second, "s2", "s1"));
  SKEP_TRY(second.has({"s1", "s2"}));
  run.when("the second node has taken over");
  SKEP_TRY(second.revert("s2"));
  SKEP_TRY(second.take("s3"));
  SKEP_TRY(second.send_to(first, "s3", "s2"));
  run.when("the first node has taken over again");
  SKEP_TRY(first.revert("s3"));
  SKEP_TRY(first.take("s4"));
  SKEP_TRY(first.send_to(second, "s4", "s3"));
  return second.revert("s4");
}

Status bad_streams(Run& run) {
  SKEP_TRY_ASSIGN(Side first, Side::create(run, "sends", "driver"));
  SKEP_TRY_ASSIGN(Side second, Side::create(run, "sends", "second"));
  for (const char* snapshot : {"s1", "s2"}) SKEP_TRY(first.take(snapshot));
  SKEP_TRY_ASSIGN(std::string whole, first.send("s2", "s1"));
  SKEP_TRY(run.fails(second.transfer("receive", "s2", "s1", whole), {SKEP_E_NOTFOUND}));
  SKEP_TRY(first.send_to(second, "s1", ""));
  // The end has most of the cuts, because a stream that lacks only its last command looks whole.
  for (size_t missing = 1; missing <= whole.size();
       missing += missing < 16 ? 1 : whole.size() / 8 + 1) {
    run.when("the last " + std::to_string(missing) + " bytes are missing");
    std::string cut = whole.substr(0, whole.size() - missing);
    SKEP_TRY(run.fails(second.transfer("receive", "s2", "s1", cut), {SKEP_E_INVALID}));
  }
  run.when("some bytes are damaged");
  std::string damaged = whole, half = whole.substr(0, whole.size() / 2);
  // One changed bit of a compressed stream may give the same data.
  for (size_t at = half.size(); at < std::min(half.size() + 8, whole.size()); ++at)
    damaged[at] ^= 1;
  SKEP_TRY(run.fails(second.transfer("receive", "s2", "s1", damaged), {SKEP_E_INVALID}));
  run.when("the stream stalls");
  SKEP_TRY(
      run.fails(second.transfer("receive", "s2", "s1", half, /*ends=*/false), {SKEP_E_CANCELLED}));
  SKEP_TRY(second.has({"s1"}));
  run.when("the whole stream comes");
  SKEP_TRY(run.ok(second.transfer("receive", "s2", "s1", whole)));
  SKEP_TRY(run.fails(second.transfer("receive", "s2", "s1", whole), {SKEP_E_EXISTS}));
  return second.revert("s2");
}

Status reverts_and_clones(Run& run) {
  SKEP_TRY_ASSIGN(Side side, Side::create(run, "sends", "driver"));
  for (const char* snapshot : {"s1", "s2"}) SKEP_TRY(side.take(snapshot));
  SKEP_TRY(side.mounted([&](const std::string&) {
    return run.fails(side.use.call("revert", {{"snapshot", "s1"}}), {SKEP_E_BUSY});
  }));
  SKEP_TRY(run.fails(side.use.call("revert", {{"snapshot", "none"}}), {SKEP_E_NOTFOUND}));
  SKEP_TRY(side.revert("s1"));
  SKEP_TRY(side.has({"s1", "s2"}));
  SKEP_TRY_ASSIGN(Side clone, Side::create(run, "sends", "driver",
                                           {{"from", side.use.name() + "@s2"}}, "clone"));
  SKEP_TRY(run.ok(side.use.remove()));
  return clone.mounted([&](const std::string& path) { return clone.check_files(path, "s2"); });
}

}  // namespace

std::vector<Case> volume_snapshot_cases() {
  return {
      {"volume.snapshot.moment", "a local volume's snapshots keep their files", kLocalSnapshotRule,
       keeps_its_moment},
      {"volume.snapshot.send", "a volume travels to another node and back", kSendRule,
       there_and_back},
      {"volume.snapshot.bad-stream", "a bad stream leaves the last snapshot whole", kReceiveRule,
       bad_streams},
      {"volume.snapshot.revert", "a snapshot gives its files to its volume or a new one",
       kRevertRule, reverts_and_clones},
  };
}

}  // namespace skep::conformance
