// Every wait here is cut into short steps, so that a manager that stops needn't wait for a CA.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/daemon/acme.hpp"

#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include <future>
#include <set>
#include <thread>

#include "core/base/text.hpp"
#include "daemon/base/folders.hpp"
#include "daemon/base/sandbox.hpp"
#include "features/https/daemon/challenge.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/process.hpp"
#include "sdk/os/root_certificates.hpp"

namespace skep::https {
namespace {

constexpr int kAcmeStepMs = 50;
constexpr size_t kAcmeOutputBytesMax = 64 << 10;
constexpr size_t kAddressesCheckedMax = 8;
// Let's Encrypt sheds load with these words, under the same type of error as for a quota, and wants a retry.
constexpr char kBusyWords[] = "Service busy";
constexpr int kBusyPausesS[] = {2, 4, 8};
constexpr auto kAcmeUser = static_cast<uid_t>(base::SandboxUser::acme);
constexpr char kTrustAdvice[] =
    "; install ca-certificates on all managers, or give your own CA's root certificate to "
    "`skep https setup --directory-ca`";

bool is_over(const AcmeJob& job) {
  return *job.stopping || base::mono_time() >= job.deadline;
}

// Runs a program as kAcmeUser. `peer` names whom it waits for, in the error at the deadline.
Result<os::Exit> run_unprivileged(const AcmeJob& job, std::vector<std::string> words,
                                  const std::string& peer) {
  const std::string user = std::to_string(kAcmeUser);
  words.insert(words.begin(), {"setpriv", "--reuid", user, "--regid", user, "--clear-groups",
                               "--no-new-privs", "--pdeathsig", "KILL"});
  SKEP_TRY_ASSIGN(const Descriptor output, os::memory_file());
  SKEP_TRY_ASSIGN(os::Child child, os::spawn({words, os::kNullDevice, output.get(), output.get()}));
  while (!child.wait_for(std::chrono::milliseconds(kAcmeStepMs))) {
    if (is_over(job)) return fail(ErrorKind::deadline, peer + " took too long");
  }
  SKEP_TRY_ASSIGN(std::string text, os::read_up_to(output.get(), kAcmeOutputBytesMax, "output", 0));
  return os::Exit{child.wait(), std::move(text)};
}

// Gives the calling thread its own /etc/ssl, which serves as uacme's folder.
Status enter_acme_folder(const AcmeJob& job) {
  std::string roots = job.settings.directory_ca;
  for (const char* bundle : os::kRootCertificateFiles) {
    if (roots.empty()) roots = os::read_or_empty(bundle);
  }
  if (roots.empty())
    return fail(ErrorKind::precondition,
                std::string("the leader has no root certificates") + kTrustAdvice);
  // A minimal system has no such folder to mount on.
  if (access("/etc/ssl", F_OK) != 0)
    SKEP_TRY(base::make_folder("/etc/ssl", base::FolderMode::passable));
  // With MS_SLAVE, a volume that the node unmounts meanwhile is unmounted here too.
  if (unshare(CLONE_NEWNS) != 0 || mount(nullptr, "/", nullptr, MS_REC | MS_SLAVE, nullptr) != 0 ||
      mount("acme", "/etc/ssl", "tmpfs", MS_NOSUID | MS_NODEV, "size=16m") != 0)
    return fail_errno("can't mount a folder for uacme");
  for (const char* folder : {"/etc/ssl/certs", "/etc/ssl/private"}) {
    SKEP_TRY(base::make_folder(folder, base::FolderMode::closed));
    if (chown(folder, kAcmeUser, kAcmeUser) != 0) return fail_errno("can't give uacme its folder");
  }
  // The proxy answers every HTTP challenge by itself, so the hook only has to choose that kind.
  const std::pair<const char*, std::string> files[] = {
      {os::kRootCertificateFiles[0], roots},
      {"/etc/ssl/private/key.pem", job.keys.account_key_pem},
      {"/etc/ssl/hook", "#!/bin/sh\n[ \"$2\" = http-01 ]\n"}};
  for (const auto& [path, text] : files) {
    SKEP_TRY(os::write_file(path, text));
    if (chmod(path, 0555) != 0) return fail_errno("can't make a file for uacme");
  }
  return {};
}

// The failures of uacme that have a known cure.
enum class Cure : uint8_t { none, create_account, repeat, wait, new_key };

struct AcmeRun {
  Result<std::string> pem;  // the chain and the key, if uacme has made them
  Cure cure = Cure::none;
};

Cure cure_for(const std::string& output) {
  // uacme 1.7 gives up if a challenge without a token, such as dns-persist-01, is listed before
  // http-01. Let's Encrypt shuffles that list for each request, and reuses the pending order.
  constexpr std::pair<const char*, Cure> kCures[] = {
      {"no account associated", Cure::create_account},
      {"failed to parse challenge", Cure::repeat},
      {kBusyWords, Cure::wait},
      {"deactivated", Cure::new_key}};
  for (const auto& [words, cure] : kCures) {
    if (output.find(words) != std::string::npos) return cure;
  }
  return Cure::none;
}

// Makes one sentence of uacme's output, which has the CA's problem document if there was one.
tl::unexpected<Error> acme_failure(const std::string& output) {
  const auto rest_of_line = [&](std::string_view start) {
    const size_t at = output.find(start);
    return at == std::string::npos ? "" : model::split(output.substr(at + start.size()), '\n')[0];
  };
  if (const std::string detail = rest_of_line("\"detail\": \""); !detail.empty()) {
    const std::string words = model::replace_all(detail.substr(0, detail.rfind('"')), "\\", "");
    // Let's Encrypt prefers IPv6, which the leader may lack, and begins with the address that it has tried.
    const bool is_about_ipv6 = std::ranges::count(model::split(words, ' ')[0], ':') > 2;
    const bool limited = output.find("acme:error:rateLimited") != std::string::npos;
    return fail(detail.starts_with(kBusyWords) ? ErrorKind::unavailable
                : limited                      ? ErrorKind::exhausted
                                               : ErrorKind::denied,
                (is_about_ipv6 ? "correct or remove the name's AAAA record; " : "") +
                    ("the CA says: " + words));
  }
  const std::string why = rest_of_line(" failed: ");  // in libcurl's words
  if (why.starts_with("SSL peer certificate"))
    return fail(ErrorKind::precondition,
                std::string("the leader can't verify the CA's TLS certificate") + kTrustAdvice);
  if (!why.empty()) return fail(ErrorKind::unavailable, "the leader can't reach the CA: " + why);
  return fail(ErrorKind::internal, "the ACME client failed on the leader: " + rest_of_line(""));
}

// Runs `uacme VERB [ARGUMENT]`.
AcmeRun run_uacme_once(const AcmeJob& job, const char* verb, const std::string& argument) {
  AcmeRun run;
  const auto work = [&]() -> Result<std::string> {
    SKEP_TRY(enter_acme_folder(job));
    std::vector<std::string> words = model::split(
        std::string("env UACME_CAINFO=") + os::kRootCertificateFiles[0] +
            " uacme --yes --type EC --confdir /etc/ssl --hook /etc/ssl/hook --acme-url",
        ' ');
    words.push_back(job.settings.directory);
    if (const auto& given = job.credentials;
        !given.eab_id.empty() && verb == std::string_view("new"))
      words.insert(words.end(), {"--eab", given.eab_id + ":" + given.eab_key});
    words.emplace_back(verb);
    if (!argument.empty()) words.push_back(argument);
    // uacme would take a host name for a file, if its working directory had one of that name.
    if (chdir("/etc/ssl") != 0) return fail_errno("can't enter uacme's folder");
    SKEP_TRY_ASSIGN(const os::Exit ended, run_unprivileged(job, words, "the CA"));
    if (ended.status != 0) {
      run.cure = cure_for(ended.output);
      return acme_failure(ended.output);
    }
    return os::read_or_empty(job.host + "/cert.pem") + "\n" +
           os::read_or_empty("private/" + job.host + "/key.pem");
  };
  run.pem = std::async(std::launch::async, work).get();  // the namespace ends with this new thread
  return run;
}

AcmeRun run_uacme(const AcmeJob& job, const char* verb, const std::string& argument) {
  AcmeRun run = run_uacme_once(job, verb, argument);
  for (const int pause_s : kBusyPausesS) {
    if (run.cure != Cure::wait) break;
    for (int waited_ms = 0; waited_ms < pause_s * 1000; waited_ms += kAcmeStepMs) {
      if (is_over(job)) return run;
      std::this_thread::sleep_for(std::chrono::milliseconds(kAcmeStepMs));
    }
    run = run_uacme_once(job, verb, argument);
  }
  return run;
}

}  // namespace

Status check_name(const AcmeJob& job) {
  // Unlike getaddrinfo(), a program can be stopped at a deadline.
  SKEP_TRY_ASSIGN(const os::Exit found,
                  run_unprivileged(job, {"getent", "ahosts", job.host}, "DNS"));
  if (found.status != 0) {
    return fail(ErrorKind::precondition,
                found.output.empty() ? "the name has no address in DNS; point it at the entry nodes"
                                     : "can't look up the name: " + found.output);
  }
  std::set<std::string> addresses;
  for (const std::string& line : model::split(found.output, '\n')) {
    if (!line.empty() && addresses.size() < kAddressesCheckedMax)
      addresses.insert(line.substr(0, line.find(' ')));
  }
  bool answered = false;
  for (const std::string& address : addresses) {
    if (is_over(job)) break;
    const std::optional<std::string> response = fetch_challenge(job.host, address);
    if (response && response->find("skep." + job.keys.thumbprint) == std::string::npos) {
      return fail(ErrorKind::precondition,
                  "the name points to " + address +
                      ", where another server answers on port 80; correct its " +
                      (address.find(':') == address.npos ? "DNS" : "AAAA") + " record");
    }
    answered = answered || response.has_value();
  }
  if (answered) return {};
  return fail(ErrorKind::unavailable, "nothing answers on port 80 of the name's addresses");
}

Status ensure_account(const AcmeJob& job) {
  AcmeRun run = run_uacme(job, "update", job.settings.email);
  if (run.cure == Cure::create_account) run = run_uacme(job, "new", job.settings.email);
  SKEP_TRY(run.pem);
  return {};
}

Status deactivate_account(const AcmeJob& job) {
  const AcmeRun run = run_uacme(job, "deactivate", "");
  if (run.pem || run.cure == Cure::create_account || run.cure == Cure::new_key) return {};
  return fail(run.pem.error());
}

Result<std::string> order_certificate(const AcmeJob& job) {
  constexpr int kRunsMax = 8;
  for (int tried = 1;; ++tried) {
    const AcmeRun run = run_uacme(job, "issue", job.host);
    if (run.cure != Cure::repeat || tried == kRunsMax) return run.pem;
  }
}

}  // namespace skep::https
