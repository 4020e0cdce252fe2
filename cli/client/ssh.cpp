// Starts and ends ssh's master process, and translates ssh's messages.
//
// The master must be in the terminal's foreground to prompt, and so gets every Ctrl-C. It ignores
// that signal. A second process, the watcher, ends it if we die before we can do so.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/ssh.hpp"

#include <fmt/format.h>
#include <signal.h>

#include <cstdlib>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli {
namespace {

constexpr size_t kPrintedBytesMax = 64 * 1024;
constexpr size_t kTargetBytesMax = 300;        // a DNS name and an account
constexpr size_t kTemporaryPathBytesMax = 60;  // leaves room in the 103 bytes of a socket's path
constexpr std::chrono::milliseconds kLoginPoll{5};
constexpr size_t kPollsBetweenNews = std::chrono::seconds(2) / kLoginPoll;
constexpr std::chrono::milliseconds kMasterEndWait{200};
constexpr int kSshNotFound = 127;

// These ssh options turn off features that the user's ssh configuration may enable for interactive
// logins, such as forwarding and a terminal.
constexpr char kSshOptions[] =
    "-a -x -T -oClearAllForwardings=yes -oRemoteCommand=none -oPermitLocalCommand=no "
    "-oControlPersist=no";

struct SshFailure {
  std::string_view printed;
  ErrorKind kind;
  std::string_view sentence;  // {0} is the host, and {1} how ssh's programs name the target
};
constexpr SshFailure kSshFailures[] = {
    {"IDENTIFICATION HAS CHANGED", ErrorKind::denied,
     "the host key of {0} has changed; if you know why, remove the old one with `ssh-keygen -R`, "
     "as `ssh {1}` shows"},
    {"Host key verification failed", ErrorKind::denied,
     "the host key of {0} isn't known; run `ssh {1}` once, and check it"},
    {"Permission denied (", ErrorKind::denied,
     "{0} refuses the login; check the user's name, or add your key with `ssh-copy-id {1}`"},
    {"Too many authentication failures", ErrorKind::denied,
     "{0} refuses the login; name the right key with IdentityFile and IdentitiesOnly in ssh's "
     "configuration"},
    {"Could not resolve hostname", ErrorKind::unavailable,
     "the name {0} can't be resolved; check its spelling, or use an address"},
    {"Connection refused", ErrorKind::unavailable,
     "{0} refuses connections to ssh's port; check the port, and that sshd runs"},
    {"timed out", ErrorKind::deadline,
     "{0} doesn't answer; check that it is on and not overloaded, and that no firewall blocks ssh"},
    {"Session open refused", ErrorKind::unavailable,
     "{0} allows no more ssh sessions; raise MaxSessions in its sshd_config"},
    {"kex_exchange_identification", ErrorKind::unavailable,
     "the connection to {0} was closed; try again once `ssh {1}` works"},
};

std::vector<std::string> ssh_arguments(const SshTarget& target, const std::string& socket,
                                       const std::string& options) {
  std::vector<std::string> all = model::split(fmt::format("ssh {} {}", kSshOptions, options), ' ');
  if (!target.user.empty()) all.insert(all.end(), {"-l", target.user});
  if (target.port != 0) all.insert(all.end(), {"-p", std::to_string(target.port)});
  all.insert(all.end(), {"-S", socket, "--", target.host});
  return all;
}

}  // namespace

Result<SshTarget> SshTarget::parse(std::string_view text) {
  const auto malformed = fail(ErrorKind::invalid, "\"" + model::printable(text) +
                                                      "\" isn't of the form [USER@]HOST[:PORT]");
  const auto is_word = [](std::string_view word, std::string_view others) {
    return !word.empty() && word[0] != '-' && model::is_alphanumeric(word, others);
  };
  if (text.size() > kTargetBytesMax) return malformed;
  if (text.starts_with("ssh://")) text.remove_prefix(6);
  SshTarget target;
  if (const size_t at = text.rfind('@'); at != text.npos) {
    target.user = text.substr(0, at);
    text.remove_prefix(at + 1);
    if (!is_word(target.user, "._-@")) return malformed;
  }
  if (const size_t colon = text.rfind(':'); colon != text.npos && !text.ends_with(']')) {
    target.port = model::parse_number<uint16_t>(text.substr(colon + 1)).value_or(0);
    text = text.substr(0, colon);
    if (target.port == 0) return malformed;
  }
  const bool in_brackets = text.starts_with('[') && text.ends_with(']');
  target.host = in_brackets ? text.substr(1, text.size() - 2) : text;
  if (!is_word(target.host, in_brackets ? ":." : "._-")) return malformed;
  return target;
}

std::string SshTarget::str() const {
  return (user.empty() ? "" : user + "@") +
         (host.find(':') == host.npos ? host : "[" + host + "]") +
         (port == 0 ? "" : ":" + std::to_string(port));
}

std::string printed_to(const Descriptor& file) {
  return os::read_up_to(file.get(), kPrintedBytesMax, "ssh's errors", 0).value_or("");
}

std::string last_printed_line(std::string_view text) {
  text = text.substr(0, text.find_last_not_of("\r\n.") + 1);
  return model::printable(text.substr(text.rfind('\n') + 1));
}

Error explain_ssh_failure(const SshTarget& target, std::string_view errors) {
  const std::string words = (target.port == 0 ? "" : fmt::format("-p {} ", target.port)) +
                            (target.user.empty() ? "" : target.user + "@") + target.host;
  for (const SshFailure& failure : kSshFailures) {
    if (errors.find(failure.printed) != errors.npos)
      return {failure.kind, fmt::format(fmt::runtime(failure.sentence), target.host, words)};
  }
  const std::string reason = last_printed_line(errors);
  return {ErrorKind::unavailable,
          fmt::format("the connection to {} failed{}; try again once `ssh {}` works", target.host,
                      reason.empty() ? "" : " (" + reason + ")", words)};
}

SshLogin::SshLogin(SshTarget target, std::string folder)
    : target_(std::move(target)), folder_(std::move(folder)), socket_(folder_ + "/socket") {}

Result<std::unique_ptr<SshLogin>> SshLogin::open(const SshTarget& target,
                                                 std::chrono::seconds timeout) {
  const char* temporary = std::getenv("TMPDIR");
  std::string folder = temporary != nullptr ? temporary : "";
  if (folder.empty() || folder.size() > kTemporaryPathBytesMax ||
      !model::is_alphanumeric(folder, "/._-"))
    folder = "/tmp";
  folder += "/skep-ssh-XXXXXX";
  if (::mkdtemp(folder.data()) == nullptr) return fail_errno("can't create " + folder);
  std::unique_ptr<SshLogin> login(new SshLogin(target, folder));

  SKEP_TRY_ASSIGN(const Descriptor errors, os::memory_file());
  const std::string options = fmt::format(
      "-N -oControlMaster=yes -oLogLevel=INFO "
      "-oConnectTimeout={} -oServerAliveInterval=5 -oServerAliveCountMax={}",
      timeout.count(), std::max<int64_t>(3, timeout.count() / 10));
  os::Command command{.arguments = ssh_arguments(target, login->socket_, options),
                      .input = os::kNullDevice,
                      .output = os::kNullDevice,
                      .errors = errors.get()};
  command.arguments.insert(command.arguments.begin(),
                           {"/bin/sh", "-c", "trap '' INT QUIT HUP; exec \"$@\"", "sh"});
  SKEP_TRY_ASSIGN(os::Child master, os::spawn(command));
  login->master_.emplace(std::move(master));
  SKEP_TRY(login->start_watcher());
  // Wait until the ControlMaster socket exists: ssh creates it once the login has succeeded.
  for (size_t polls = 1, shown = 0; ::access(login->socket_.c_str(), F_OK) != 0; ++polls) {
    // During a slow login, show what ssh has printed. It may be waiting for the user, for example
    // after a banner that asks the user to visit a web page.
    if (polls % kPollsBetweenNews == 0) {
      const std::string news = printed_to(errors).substr(shown);
      std::fputs(model::replace_all(news, "\r", "").c_str(), stderr);
      shown += news.size();
    }
    const std::optional<int> status = login->master_->wait_for(kLoginPoll);
    if (status == kSshNotFound)
      return fail(ErrorKind::precondition, "there is no `ssh` here; install OpenSSH's client");
    if (status) return fail(explain_ssh_failure(target, printed_to(errors)));
  }
  return login;
}

// The watcher takes the steps of ~SshLogin() once its input ends.
Status SshLogin::start_watcher() {
  constexpr char kScript[] =
      R"(read -r _; kill "$0"; rm -f "$1/socket"; rmdir "$1"; sleep 0.2; kill -9 "$0")";
  SKEP_TRY_ASSIGN(os::Pipe pipe, os::make_pipe());
  const os::Command command{
      .arguments = {"/bin/sh", "-c", kScript, std::to_string(master_->pid()), folder_},
      .input = pipe.reader.get(),
      .output = os::kNullDevice,
      .errors = os::kNullDevice,
      .own_session = true};
  SKEP_TRY_ASSIGN(os::Child watcher, os::spawn(command));
  watcher_.emplace(std::move(watcher));
  watched_ = std::move(pipe.writer);
  return {};
}

SshLogin::~SshLogin() {
  // SIGTERM lets ssh restore the terminal at a prompt. Some versions miss it if they are about to block, so ~Child() follows it with SIGKILL.
  if (master_) master_->kill(SIGTERM);
  ::unlink(socket_.c_str());
  ::rmdir(folder_.c_str());
  watcher_.reset();
  if (master_) master_->wait_for(kMasterEndWait);
}

os::Command SshLogin::command(const std::string& script) const {
  // If the ControlMaster process has exited, ssh would fall back to a new login. ProxyCommand=false
  // makes that fallback fail.
  os::Command command{
      .arguments = ssh_arguments(target_, socket_,
                                 "-oControlMaster=no -oLogLevel=ERROR -oProxyCommand=false"),
      .own_session = true};
  command.arguments.push_back(script);
  return command;
}

}  // namespace skep::cli
