// The presets are scripts around `hcloud` and `lexicon`. They get the same variables as a user's own command.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/rules/jobs.hpp"

#include <algorithm>
#include <set>

#include "core/base/text.hpp"
#include "core/requests/system_jobs.hpp"
#include "core/rules/system_objects.hpp"
#include "core/store/volumes.hpp"
#include "features/address/rules/choice.hpp"

namespace skep::address {
namespace {

using namespace std::chrono_literals;

constexpr auto kJobTimeMax = 3min;
constexpr auto kRetryFirst = 10s, kRetryMax = 300s;
constexpr auto kRepeatFirst = 1min, kRepeatLater = 10min;
constexpr size_t kServersMax = 64;  // in SKEP_UP

// A server that is missing would otherwise show only in the night in which it is needed.
constexpr const char* kHetznerScript = R"sh(set -e
PATH=/ko-app:$PATH
refuse() { echo "$*" >&2; exit 1; }
addresses=$(hcloud floating-ip list -o noheader -o columns=id,ip)
id=$(echo "$addresses" | awk -v ip="$SKEP_ADDRESS" '$2 == ip { print $1 }')
[ "$id" ] || refuse "The project has no floating IP $SKEP_ADDRESS."
servers=$(hcloud server list -o noheader -o columns=id,name)
find_server() {
  echo "$servers" | awk -v name="$1" '$1 == name || $2 == name { print $1; found = 1; exit } END { exit !found }' ||
    refuse "The project has no server $1. Give that node the label skep.provider-id, or leave it out with --constraint."
}
read_holder() { holder=$(hcloud floating-ip describe "$id" -o 'format={{if .Server}}{{.Server.ID}}{{end}}'); }
server=$(find_server "$SKEP_TARGET")
read_holder
if [ "$holder" != "$server" ]; then
  if ! said=$(hcloud floating-ip assign "$id" "$server" 2>&1); then
    case $said in *floating_ip_assigned*) ;; *) refuse "$said" ;; esac
    hcloud floating-ip unassign "$id"
    hcloud floating-ip assign "$id" "$server"
  fi
  read_holder
  [ "$holder" = "$server" ] || refuse "Hetzner has accepted the move, but $SKEP_TARGET doesn't have the address."
fi
for one in $SKEP_UP; do find_server "$one" >/dev/null; done
)sh";

// lexicon exits with 0 although a server has refused a change, so only the list counts. Records are deleted last, so
// that the name is never without one.
constexpr const char* kLexiconScript = R"py(import json, os, subprocess, sys
(provider, ttl, age), name = sys.argv[1:], os.environ["SKEP_ADDRESS"]
up, down = (set(os.environ[one].split()) for one in ("SKEP_UP", "SKEP_DOWN"))
zone = name  # lexicon finds the zone of a name, but not for RFC 2136
if provider == "ddns":
    import dns.message, dns.query
    server = os.environ.get("LEXICON_DDNS_DDNS_SERVER") or sys.exit("The keys must set LEXICON_DDNS_DDNS_SERVER.")
    said = dns.query.tcp(dns.message.make_query(name, "SOA"), server, timeout=10)
    if not said.answer + said.authority:
        sys.exit(f"That server has no zone for {name}.")
    zone = (said.authority + said.answer)[0].name.to_text(omit_final_dot=True)

def lexicon(action, *more):
    done = subprocess.run(["lexicon", provider, action, zone, "A", "--name", name, "--output", "JSON", *more],
                          stdout=subprocess.PIPE, text=True)
    if done.returncode:
        sys.exit(f"{done.stdout}lexicon can't {action} the name's records.")
    return done.stdout

def records():
    return {one["content"]: int(one.get("ttl") or 0) for one in json.loads(lexicon("list").splitlines()[-1])}

def change(action, addresses):
    for address in sorted(addresses):
        lexicon(action, "--content", address, *["--ttl", ttl] * (action == "create"))

found = records()
if provider == "cloudflare" and 1 in found.values():
    sys.exit("The name has a record with the TTL Auto, as all that Cloudflare proxies have. New records would bypass "
             "that proxy. If you don't use it, set the record to DNS only, with a TTL of 1 min.")
if up - found.keys():
    change("create", up - found.keys())
    found = records()
    if up - found.keys():
        sys.exit(f"The provider hasn't added {min(up - found.keys())}. Do the keys allow that, for this zone?")
if down & found.keys():
    change("delete", down & found.keys())
    found = records()
# A record from before may be cached for hours, and a provider's own minimum shows only in a new one. Making one anew
# also proves new keys.
lowest = int(ttl) if age == "new" else min(found.get(one, 0) for one in up)
for one in sorted(up):
    if len(found) > 1 and (found.get(one, 0) > lowest or age == "new" and one == min(up)):
        change("delete", [one])
        if one in records():
            sys.exit("The provider hasn't deleted a record. Do the keys allow that, for this zone?")
        change("create", [one])
        found = records()
if (longest := max(found.get(one, 0) for one in up)) > 600:
    sys.exit(f"A record has a TTL of {longest} s, so visitors would stay with a dead node. Set it to 1 min at your provider.")
if up - found.keys() or down & found.keys():
    sys.exit(f"The name leads to {', '.join(sorted(found))}, but should lead to {', '.join(sorted(up))}.")
)py";

std::string words_of(const std::set<std::string>& words) {
  return model::join({words.begin(), words.end()}, " ");
}

// For DNS, `down` has every address of a node that is to have no record, since a person may have made one for it.
std::vector<std::string> variables_for(const store::View& view,
                                       const model::FloatingAddress& address, model::WallTime now) {
  const model::AddressSpec& spec = address.spec;
  std::set<std::string> up, down;
  for (const model::AddressTarget& one : address.targets) up.insert(one.known_as);
  for (const model::AddressTarget& one : address.former) down.insert(one.known_as);
  view.each_node([&](const store::Row<model::Node>& node) {
    const bool is_spare = spec.kind != Kind::dns && why_unfit(address, *node, now).empty();
    if (up.size() + down.size() < kServersMax) (is_spare ? up : down).insert(known_as(spec, *node));
  });
  std::erase_if(down, [&](const std::string& one) { return one.empty() || up.contains(one); });
  return {"SKEP_ADDRESS=" + (spec.kind == Kind::dns ? spec.host : spec.ip.str()),
          "SKEP_TARGET=" + address.targets.front().known_as,
          "SKEP_UP=" + words_of(up),
          "SKEP_DOWN=" + words_of(down),
          "HOME=/tmp",
          "TLDEXTRACT_CACHE_PATH=/tmp/suffixes"};
}

Result<model::ServiceId> create_job(store::Draft& draft, const model::FloatingAddress& address,
                                    model::IdSource& ids, model::WallTime now) {
  const model::AddressSpec& spec = address.spec;
  model::ServiceSpec job =
      requests::system_job(std::string(model::kSystemPrefix) + "-address-" + spec.name, spec.image);
  model::ContainerSpec& container = job.task.container;
  container.env = variables_for(draft, address, now);
  container.command = {"sh", "-c", std::string(requests::kExportVariables) + "exec \"$@\"", "sh"};
  if (spec.provider.empty()) {
    container.args = spec.command;
  } else if (spec.kind == Kind::dns) {
    container.args = {"python3",
                      "-c",
                      kLexiconScript,
                      spec.provider,
                      std::to_string(kRecordTtl.count()),
                      address.was_held && !address.proven ? "known" : "new"};
  } else {
    container.args = {"sh", "-c", kHetznerScript};
  }
  store::Draft scratch(static_cast<const store::View&>(draft));
  SKEP_TRY_ASSIGN(
      const model::ServiceId id,
      requests::create_system_job(scratch, std::move(job), {{"variables", spec.keys + "\n"}}, ids));
  draft.repeat_changes_of(scratch);
  return id;
}

void follow_job(store::Draft& draft, model::FloatingAddress& address, model::WallTime now) {
  const store::Row<model::Service> job = draft.service(address.job);
  store::Row<model::Task> task;
  draft.each_task_of_service(address.job, [&](const store::Row<model::Task>& one) { task = one; });
  const model::TaskStatus status = task ? task->status : model::TaskStatus();
  if (status.state == model::TaskState::complete) {
    erase_job(draft, address);
    if (address.spec.kind == Kind::dns && address.successes > 0) address.former.clear();
    address.was_held = true;
    return end_attempt(address, "", now);
  }
  if (!job || (task && task->node && (store::is_silent(draft, task->node) || status.interrupted))) {
    erase_job(draft, address);
    address.tried_at = {};  // the provider isn't at fault, so another manager tries at once
  } else if (status.state == model::TaskState::failed && status.container) {
    // The program's own words may quote a key.
    end_attempt(address, "its job has failed; see why with `skep service logs " + job->name + "`",
                now);
    address.job_runs = false;
  } else if ((task && task->ended()) || now >= next_attempt(address)) {
    std::string why = task && task->ended() ? "its job can't run" : "its job took over 3 minutes";
    if (status.conditions.worst()) why += ": " + status.error();
    erase_job(draft, address);
    end_attempt(address, why, now);
  }
}

}  // namespace

model::WallTime next_attempt(const model::FloatingAddress& address) {
  if (!address.tried_at) return {};
  if (address.job_runs) return address.tried_at + kJobTimeMax;
  if (address.failures > 0)
    return address.tried_at +
           std::min(kRetryFirst * (1 << std::min(address.failures - 1, 5U)), kRetryMax);
  return address.tried_at + (address.successes > 1 ? kRepeatLater : kRepeatFirst);
}

void end_attempt(model::FloatingAddress& address, std::string problem, model::WallTime now) {
  address.failures = problem.empty() ? 0 : address.failures + 1;
  address.successes += problem.empty();
  if (problem.empty()) address.proven.reset();
  address.problem = std::move(problem);
  address.tried_at = now;
}

void tend_job(store::Draft& draft, model::FloatingAddress& address, model::IdSource& ids,
              model::WallTime now) {
  if (address.job_runs) follow_job(draft, address, now);
  // A provider must not send the address to a node that doesn't have it yet.
  if (address.job_runs || address.targets.empty() || now < next_attempt(address) ||
      (address.spec.kind == Kind::routed && !address.is_held))
    return;
  erase_job(draft, address);
  const Result<model::ServiceId> job = create_job(draft, address, ids, now);
  if (!job) return end_attempt(address, "its job is refused: " + job.error().message, now);
  address.job = *job;
  address.job_runs = true;
  address.tried_at = now;
}

void erase_job(store::Draft& draft, model::FloatingAddress& address) {
  requests::erase_system_job(draft, std::exchange(address.job, {}));
  address.job_runs = false;
}

}  // namespace skep::address
