// An order is in progress while its row has `next_key`. Its job then says how far it is.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/dns_orders.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/base/url.hpp"
#include "core/requests/system_jobs.hpp"
#include "core/rules/image_reference.hpp"
#include "features/https/rules/certificates.hpp"

namespace skep::https {
namespace {

constexpr size_t kDnsJobsMax = 4;                     // at once
constexpr std::chrono::minutes kDnsOrderTimeMax{30};  // some providers take 20 to publish a record

// lego 5 has no way to register a key that it hasn't made, so each order would create an account.
// The script knows it by the flags, which it takes only after the command.
constexpr int kOtherLegoStatus = 64;
constexpr const char* kJobScript = R"sh(set -e
account=$LEGO_PATH/accounts/$ACCOUNT
mkdir -p "$account/keys"
cp /run/secrets/account.key "$account/keys/${account##*/}.key"
PATH=/:$PATH
help=$(lego --help)
case $help in *--accept-tos*) ;; *) exit 64 ;; esac
lego "$@" ${EAB_ID:+--eab --kid "$EAB_ID" --hmac "$EAB_KEY"} run >&2
for file in "$LEGO_PATH"/certificates/*.crt; do
  case $file in *.issuer.crt) ;; *) cat "$file" ;; esac
done
)sh";

// The spec of a job, without its secrets.
model::ServiceSpec job_spec(const std::string& name, const model::HttpsSettings& settings) {
  model::ServiceSpec spec = requests::system_job(name, settings.dns_image);
  model::ContainerSpec& container = spec.task.container;
  container.command = {"sh", "-c", std::string(requests::kExportVariables) + kJobScript, "sh"};
  container.args = {"--accept-tos",       "--server", settings.directory,         "--email",
                    settings.email,       "--csr",    "/run/secrets/request.pem", "--dns",
                    settings.dns_provider};
  for (const std::string& one : settings.dns_resolvers)
    container.args.insert(container.args.end(), {"--dns.resolvers", one});
  const std::string server = model::replace_all(
      model::parse_url(settings.directory).value_or(model::Url()).server, ":", "_");
  container.env = {"LEGO_PATH=/tmp/lego", "ACCOUNT=" + server + "/" + settings.email};
  if (!settings.directory_ca.empty())
    container.env.emplace_back("LEGO_CA_CERTIFICATES=/run/secrets/roots.pem");
  return spec;
}

// The step for an order in progress; nullopt while its job is at work.
std::optional<DnsStep> step_of_order(const store::View& view, const model::Certificate& order,
                                     model::WallTime now) {
  DnsStep step{DnsStep::Kind::fail, order.hosts[0]};
  const store::Row<model::Service> job = view.service(order.dns_job);
  const store::Row<model::Secret> key = view.get(order.next_key);
  view.each_task_of_service(order.dns_job, [&](const store::Row<model::Task>& task) {
    if (!step.task || step.task->meta.created_at < task->meta.created_at) step.task = task;
  });
  const model::TaskStatus status = step.task ? step.task->status : model::TaskStatus();
  if (!job || !key) {
    step.problem = "the job that ran lego was removed";
  } else if (std::chrono::abs(now - order.ordered_at) > kDnsOrderTimeMax) {
    step.problem = "the job that runs lego took over 30 minutes";
    if (status.conditions.worst()) step.problem += ": " + status.error();
  } else if (status.state == model::TaskState::complete) {
    step.kind = DnsStep::Kind::collect;
    step.key_pem = key->spec.data;
  } else if (status.container && status.container->exit_code == kOtherLegoStatus) {
    step.problem = std::string("skep needs lego 4; run `skep https setup --dns-image ") +
                   kDefaultLegoImage + "`";
  } else if (status.state == model::TaskState::failed && status.container) {
    // lego's own words may quote a key.
    step.problem =
        "lego has failed, as it does if the provider refuses its keys; see why with `skep service "
        "logs " +
        job->name + "`";
  } else if (step.task && (step.task->ended() || !step.task->wanted())) {
    step.problem =
        "lego couldn't run: " + (status.conditions.worst() ? status.error() : "its node has left");
  } else {
    return std::nullopt;
  }
  return step;
}

}  // namespace

Status check_dns_settings(const model::HttpsSettings& settings,
                          const model::HttpsCredentials& credentials) {
  const auto refuse = [](const std::string& why) {
    return fail(ErrorKind::invalid, model::printable(why));
  };
  if (credentials.eab_id.empty() != credentials.eab_key.empty() ||
      !model::is_alphanumeric(credentials.eab_id + credentials.eab_key, "-_=.+/"))
    return refuse(
        "an external account binding needs --eab-id and the key in --eab-key-file, as your CA "
        "shows them");
  SKEP_TRY(requests::provider_variables(credentials.dns_keys));
  if (settings.dns_provider.empty() != settings.dns_domains.empty())
    return refuse(
        "DNS-01 needs both --dns with lego's name for your provider, and --dns-domain; to turn it "
        "off, clear both");
  if (settings.dns_provider.empty()) return {};
  if (!model::is_alphanumeric(settings.dns_provider))
    return refuse("'" + settings.dns_provider +
                  "' isn't the name of a provider, such as cloudflare");
  if (settings.directory.empty() || settings.email.empty())
    return refuse("DNS-01 needs an ACME account with an address; add --agree-tos and --email");
  for (const std::string& domain : settings.dns_domains) {
    if (!is_site_name(domain))
      return refuse("'" + domain + "' isn't a domain, such as example.com or *.example.com");
  }
  for (const std::string& one : settings.dns_resolvers) {
    if (one.empty() || one.starts_with('-') || !model::is_alphanumeric(one, "-.:[]"))
      return refuse("'" + one + "' isn't a resolver, such as 1.1.1.1 or 192.0.2.1:5353");
  }
  SKEP_TRY(model::parse_image_reference(settings.dns_image));
  return {};
}

std::vector<DnsStep> dns_steps(const store::View& view, model::WallTime now) {
  const model::HttpsSettings& settings = view.cluster()->https;
  std::vector<DnsStep> steps;
  if (settings.dns_provider.empty()) return steps;  // a change of that setting has erased the jobs
  std::set<std::string> needed;
  for (const Route& route : routes(view)) {
    if (needs_certificate(view, route.host, now)) needed.insert(ordered_name(settings, route.host));
  }
  size_t jobs = 0;
  view.each<model::Certificate>([&](const store::Row<model::Certificate>& one) {
    jobs += static_cast<bool>(one->next_key);
    if (!one->next_key && one->dns_job && !needed.contains(one->hosts[0]))
      steps.push_back({DnsStep::Kind::fail, one->hosts[0]});
    if (const auto step = one->next_key ? step_of_order(view, *one, now) : std::nullopt)
      steps.push_back(*step);
  });
  for (const std::string& name : due_hosts(view, now)) {
    if (issuer_for(settings, name) != model::kPrivateIssuer && uses_dns(settings, name) &&
        jobs++ < kDnsJobsMax)
      steps.push_back({DnsStep::Kind::begin, name});
  }
  return steps;
}

Status begin_dns_order(store::Draft& draft, const model::HttpsChange& change, model::IdSource& ids,
                       model::WallTime now) {
  const store::Row<model::Cluster> cluster = draft.cluster();
  if (!uses_dns(cluster->https, change.name))
    return fail(ErrorKind::conflict, "the settings of DNS-01 have changed");
  SKEP_TRY(begin_order(draft, change.name, ids, now));
  model::Certificate order = *orders_of(draft, change.name);
  erase_dns_job(draft, order);
  const std::string name = std::string(kProxyService) + "-dns-" + order.id.str().substr(13);
  const model::HttpsCredentials& credentials = cluster->https_credentials;
  SKEP_TRY_ASSIGN(const std::string variables, requests::provider_variables(credentials.dns_keys));
  const std::map<std::string, std::string> files = {
      {"variables",
       variables + "EAB_ID=" + credentials.eab_id + "\nEAB_KEY=" + credentials.eab_key + "\n"},
      {"account.key", cluster->https_keys.dns_account_key_pem},
      {"request.pem", change.request_pem},
      {"roots.pem", cluster->https.directory_ca}};
  SKEP_TRY_ASSIGN(order.dns_job,
                  requests::create_system_job(draft, job_spec(name, cluster->https), files, ids));
  order.next_key = {ids.next()};
  draft.put(model::Secret{order.next_key, {}, {.name = name + "-key", .data = change.pem}});
  draft.put(std::move(order));
  return {};
}

Status fail_dns_order(store::Draft& draft, const std::string& name, const std::string& problem) {
  const store::Row<model::Certificate> stored = orders_of(draft, name);
  if (!stored) return {};
  model::Certificate order = *stored;
  order.problem = model::printable(problem);
  draft.erase(std::exchange(order.next_key, {}));
  bool has_failed = false;
  draft.each_task_of_service(order.dns_job, [&](const store::Row<model::Task>& task) {
    has_failed |= task->status.state == model::TaskState::failed;
  });
  if (problem.empty() || !has_failed) erase_dns_job(draft, order);
  draft.put(std::move(order));
  return {};
}

void erase_dns_job(store::Draft& draft, model::Certificate& certificate) {
  draft.erase(std::exchange(certificate.next_key, {}));
  requests::erase_system_job(draft, std::exchange(certificate.dns_job, {}));
}

}  // namespace skep::https
