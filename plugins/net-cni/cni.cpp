// Starts CNI plugins, and turns each way in which they can fail into one sentence.
// SPDX-License-Identifier: Apache-2.0
#include "cni.hpp"

#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/linux/namespaces.hpp"
#include "sdk/os/process.hpp"
#include "sdk/os/text.hpp"

namespace skep::net_cni {
namespace {

using Clock = std::chrono::steady_clock;

constexpr size_t kOutputBytesMax = 1 << 20;
constexpr size_t kQuotedBytesMax = 300;  // of a plugin's own message

std::string search_path(const Programs& programs) {
  std::string path;
  for (const std::string& folder : programs.folders) os::append_item(path, ":", folder);
  return path;
}

// Returns the first line of a failed CNI plugin's error message. The message is the field "msg" of
// its JSON `answer` or, if that is missing, the text in the pipe `errors`.
std::string reason_of(const json& answer, int errors) {
  std::string text(kQuotedBytesMax, '\0');
  text.resize(std::max<ssize_t>(0, read(errors, text.data(), text.size())));
  if (answer.contains("msg") && answer["msg"].is_string()) text = answer["msg"];
  text.resize(std::min({text.size(), text.find('\n'), kQuotedBytesMax}));
  std::erase_if(text, [](char letter) { return letter < ' ' || letter > '~'; });
  return text.empty() ? "it gave no reason" : text;
}

json run_plugin(const Programs& programs, const std::string& verb, const Attachment& attachment,
                json config, const json& previous, Clock::time_point deadline) {
  const std::string type = config.at("type");
  const auto failure = [&](const std::string& what) {
    return Failure(SKEP_E_INTERNAL, "the CNI plugin " + type + " " + what);
  };
  if (!previous.is_null()) config["prevResult"] = previous;
  int ends[2];
  if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) os::must<void>(os::cant("create", "a pipe"));
  const Descriptor errors(ends[0]), errors_input(ends[1]);
  const std::vector<std::string> environment = {
      "CNI_COMMAND=" + verb,
      "CNI_CONTAINERID=" + sdk::interface_name("cni", attachment.endpoint),
      "CNI_NETNS=" + (os::is_namespace(attachment.netns) ? attachment.netns : ""),
      "CNI_IFNAME=" + attachment.interface,
      "CNI_PATH=" + search_path(programs),
      "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"};
  const os::Result<os::Exit> exit =
      os::run({.arguments = {"setpriv", "--pdeathsig", "KILL", programs.find(type)},
               .output = os::kCaptured,
               .errors = errors_input.get(),
               .environment = environment,
               .own_session = true},
              {.input = config.dump(),
               .timeout = std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now()),
               .output_bytes_max = kOutputBytesMax});
  if (!exit && exit.error().number == ETIMEDOUT) throw failure("took too long, and was killed");
  if (!exit && exit.error().number == EFBIG) throw failure("printed over 1 MiB, and was killed");
  json answer = parse_json(os::must(exit).output);
  if (exit->status != 0) {
    throw failure("failed with status " + std::to_string(exit->status) + ": " +
                  reason_of(answer, errors.get()));
  }
  if (verb == "DEL") return {};
  if (!answer.is_object()) throw failure("printed something other than a JSON object");
  for (const json& ip : answer["ips"]) {
    if (ip.contains("address") && ip["address"] == attachment.address) return answer;
  }
  throw failure("didn't assign the address " + attachment.address);
}

}  // namespace

std::string Programs::find(const std::string& type) const {
  sdk::require_file_name(type, "type");
  for (const std::string& folder : folders) {
    if (std::string path = folder + "/" + type; access(path.c_str(), X_OK) == 0) return path;
  }
  throw Failure(SKEP_E_PRECONDITION,
                "this node has no CNI plugin " + type + " in " + search_path(*this) +
                    "; install it (the package containernetworking-plugins has the usual ones)");
}

json Programs::add(const Attachment& attachment, std::chrono::seconds time) const {
  const Clock::time_point deadline = Clock::now() + time;
  json result;
  for (const json& plugin : attachment.plugins)
    result = run_plugin(*this, "ADD", attachment, plugin, result, deadline);
  return result;
}

std::vector<std::string> Programs::del(const Attachment& attachment,
                                       std::chrono::seconds time) const {
  const Clock::time_point deadline = Clock::now() + time;
  std::vector<std::string> failures;
  for (auto left = std::ssize(attachment.plugins); left > 0; --left) {
    try {
      // Each plugin gets a share of the time, so one that hangs doesn't stop the others' cleanup.
      run_plugin(*this, "DEL", attachment, attachment.plugins[left - 1], attachment.result,
                 Clock::now() + (deadline - Clock::now()) / left);
    } catch (const Failure& failure) {
      failures.emplace_back(failure.what());
    }
  }
  return failures;
}

}  // namespace skep::net_cni
