// Keeps one row for each host's orders, and one for each imported certificate.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/certificates.hpp"

#include <algorithm>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/requests/deploys.hpp"
#include "core/rules/allowed_clients.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/image_reference.hpp"
#include "features/https/rules/dns_orders.hpp"

namespace skep::https {
namespace {

using model::Certificate;

// The wait after the first order, after the second, and so on.
constexpr int kWaitMinutes[] = {1, 4, 16, 64, 256};
constexpr uint32_t kOrdersWhenLimited = 4;
constexpr model::Nanoseconds kOrderTimeMax = std::chrono::minutes(5);
constexpr size_t kProblemBytesMax = 600;

model::Nanoseconds wait_after(uint32_t orders) {
  const size_t step = std::min<size_t>(orders, std::size(kWaitMinutes));
  return std::chrono::minutes(step == 0 ? 0 : kWaitMinutes[step - 1]);
}

// The row that a certificate of `issuer` for `hosts` replaces, or a new one.
Certificate row_for(const store::View& view, const std::vector<std::string>& hosts,
                    const std::string& issuer, model::IdSource& ids) {
  for (const auto& one : view.tagged<Certificate>(store::certificate_tag(hosts.front()))) {
    if (one->hosts == hosts &&
        (one->issuer == model::kImportedIssuer) == (issuer == model::kImportedIssuer))
      return *one;
  }
  return {.id = {ids.next()}, .hosts = hosts};
}

void erase_certificate(store::Draft& draft, Certificate certificate) {
  erase_dns_job(draft, certificate);
  draft.erase(certificate.secret);
  draft.erase(certificate.id);
}

bool is_in_domain(const std::string& host, const std::string& domain) {
  return host == domain || host.ends_with("." + domain);
}

Status check_settings(const model::HttpsSettings& settings) {
  const auto refuse = [](const std::string& text, const char* what) {
    return fail(ErrorKind::invalid, "'" + model::printable(text) + "' isn't " + what);
  };
  const std::string &url = settings.directory, &email = settings.email;
  if (!url.empty() && !(url.starts_with("https://") && model::is_alphanumeric(url, "-._~:/[]?=&%")))
    return refuse(url, "a URL that begins with https://");
  if (!email.empty() && (std::ranges::count(email, '@') != 1 || email.starts_with('-') ||
                         !model::is_alphanumeric(email, "@-._+")))
    return refuse(email, "an email address");
  for (const std::string& domain : settings.private_domains) {
    if (domain.starts_with('.') || domain.starts_with("*."))
      return refuse(domain, "a domain; write it without a leading dot or star, as in home.arpa");
    if (!is_domain_name(domain)) return refuse(domain, "a domain, such as home.arpa");
  }
  if (!settings.image.empty()) SKEP_TRY(model::parse_image_reference(settings.image));
  SKEP_TRY(model::parse_constraints(settings.entry_nodes));
  if (settings.trusted.empty())
    return settings.proxy_protocol
               ? fail(ErrorKind::invalid,
                      "--proxy-protocol needs the load balancers' addresses in --trust")
               : Status();
  const auto ranges = model::parse_client_ranges(model::join(settings.trusted, ","));
  if (!ranges)
    return fail(ErrorKind::invalid, "--trust " + model::printable(ranges.error().message));
  if (std::ranges::any_of(*ranges, [](const std::string& one) { return one.ends_with("/0"); }))
    return fail(ErrorKind::invalid,
                "--trust for all addresses would let anybody forge theirs; list only those of your "
                "CDN or load balancer");
  return {};
}

Status set_up(store::Draft& draft, const model::HttpsChange& change) {
  SKEP_TRY(check_settings(change.settings));
  SKEP_TRY(check_dns_settings(change.settings, change.credentials));
  model::Cluster cluster = *draft.cluster();
  // Failures with one CA, or with one way to prove a name, say nothing about another.
  const auto way = [](const model::HttpsSettings& with, const std::string& name) {
    return std::tuple(issuer_for(with, name), uses_dns(with, name), with.dns_provider,
                      with.dns_resolvers, with.dns_image);
  };
  std::vector<Certificate> moved;
  draft.each<Certificate>([&](const store::Row<Certificate>& one) {
    if (way(cluster.https, one->hosts[0]) != way(change.settings, one->hosts[0]) ||
        cluster.https_credentials != change.credentials)
      moved.push_back(*one);
  });
  for (Certificate& one : moved) {
    one.orders = 0;
    one.problem.clear();
    erase_dns_job(draft, one);
    draft.put(std::move(one));
  }
  cluster.https = change.settings;
  cluster.https_credentials = change.credentials;
  if (cluster.https_keys.thumbprint.empty()) {
    const std::string relay_key = std::exchange(cluster.https_keys, change.keys).relay_key;
    cluster.https_keys.relay_key = relay_key;
  }
  // The keys of a cluster from before 1.0.0 lack this one.
  if (cluster.https_keys.dns_account_key_pem.empty())
    cluster.https_keys.dns_account_key_pem = change.keys.dns_account_key_pem;
  draft.put(std::move(cluster));
  return {};
}

// Replaces all keys. The old certificates serve until the new ones arrive.
Status rotate_keys(store::Draft& draft, model::HttpsKeys keys) {
  model::Cluster cluster = *draft.cluster();
  const model::HttpsKeys& old = cluster.https_keys;
  keys.retired_keys = old.retired_keys;
  if (!cluster.https.directory.empty())
    keys.retired_keys.insert(keys.retired_keys.end(),
                             {old.account_key_pem, old.dns_account_key_pem});
  std::erase(keys.retired_keys, "");
  cluster.https_keys = std::move(keys);
  draft.put(std::move(cluster));
  std::vector<Certificate> own;
  draft.each<Certificate>([&](const store::Row<Certificate>& one) {
    if (one->issuer != model::kImportedIssuer) own.push_back(*one);
  });
  for (Certificate& one : own) {
    one.renewal_asked = true;
    one.orders = 0;
    erase_dns_job(draft, one);
    draft.put(std::move(one));
  }
  return {};
}

Status note_failing(store::Draft& draft, const model::HttpsChange& change, model::WallTime now) {
  model::Cluster cluster = *draft.cluster();
  cluster.failing_sites = change.services;
  cluster.failing_services = change.failing;
  requests::count_requests(draft, change.counts, now);
  draft.put(std::move(cluster));
  return {};
}

Status store_certificate(store::Draft& draft, const model::HttpsChange& made, model::IdSource& ids,
                         model::WallTime now) {
  if (made.hosts.empty())
    return fail(ErrorKind::invalid, "the certificate has no host among its alternative names");
  if (made.issuer == model::kImportedIssuer && (now < made.not_before || made.not_after <= now))
    return fail(ErrorKind::invalid, "the certificate has expired, or isn't valid yet");
  Certificate old = row_for(draft, made.hosts, made.issuer, ids);
  erase_dns_job(draft, old);
  Certificate next{old.id, old.meta, made.hosts, made.issuer, made.not_before, made.not_after, now};
  next.secret = {ids.next()};
  const std::string name = std::string(kProxyService) + "-cert-" + next.secret.str();
  draft.erase(old.secret);
  draft.put(model::Secret{next.secret, {}, {.name = name, .data = made.pem}});
  draft.put(std::move(next));
  return {};
}

Status ask_for_renewal(store::Draft& draft, const std::string& host) {
  const auto found = orders_of(draft, ordered_name(draft.cluster()->https, host));
  if (!found || certificate_for(draft, host)->issuer == model::kImportedIssuer)
    return fail(ErrorKind::not_found, "skep orders no certificate for " + model::printable(host));
  Certificate asked = *found;
  asked.renewal_asked = true;
  asked.orders = 0;
  draft.put(std::move(asked));
  return {};
}

Status remove_own(store::Draft& draft, const std::string& name) {
  auto imported = draft.tagged<Certificate>(store::certificate_tag(name));
  std::erase_if(imported, [](const auto& one) { return one->issuer != model::kImportedIssuer; });
  if (imported.empty())
    return fail(ErrorKind::not_found, "no imported certificate lists " + model::printable(name));
  for (const auto& one : imported) erase_certificate(draft, *one);
  return {};
}

}  // namespace

std::string local_domain_of(const std::string& host) {
  // Reserved by RFC 6761, 6762 and 8375 or by ICANN, or common in private networks.
  for (const std::string domain :
       {"test", "example", "invalid", "localhost", "local", "home.arpa", "internal", "lan", "home",
        "corp", "intranet", "private", "localdomain"}) {
    if (("." + host).ends_with("." + domain)) return domain;
  }
  return "";
}

std::string issuer_for(const model::HttpsSettings& settings, const std::string& host) {
  for (const std::string& domain : settings.private_domains) {
    if (is_in_domain(host, domain)) return model::kPrivateIssuer;
  }
  if (host.starts_with('*') && !uses_dns(settings, host)) return "";
  // Any other ACME CA may be a private one.
  const bool is_public = settings.directory.find(".letsencrypt.org/") != std::string::npos;
  return is_public && !local_domain_of(host).empty() ? "" : settings.directory;
}

bool uses_dns(const model::HttpsSettings& settings, const std::string& name) {
  return std::ranges::any_of(settings.dns_domains, [&](const std::string& domain) {
    return is_in_domain(name, domain.substr(domain.starts_with("*.") ? 2 : 0));
  });
}

bool needs_certificate(const store::View& view, const std::string& host, model::WallTime now) {
  store::Row<Certificate> held = certificate_for(view, host);
  if (held && held->issuer == model::kImportedIssuer) return false;
  held = orders_of(view, ordered_name(view.cluster()->https, host));
  if (!held || !view.get(held->secret) || held->renewal_asked) return true;
  if (held->issuer != issuer_for(view.cluster()->https, held->hosts[0])) return true;
  // The private CA has signed it while the leader's clock was ahead.
  if (held->issuer == model::kPrivateIssuer && now < held->not_before) return true;
  const model::Nanoseconds third = (held->not_after - held->not_before) / 3;
  const model::Nanoseconds age = now - held->stored_at;
  return age >= 2 * third || (std::chrono::abs(age) >= third && held->not_after - now <= third);
}

model::WallTime next_order_at(const Certificate& certificate, model::WallTime now) {
  const model::Nanoseconds wait = wait_after(certificate.orders);
  // An order that lies far in the future was dated by a wrong clock, and holds nothing up.
  if (std::chrono::abs(now - certificate.ordered_at) >= wait) return {};
  return certificate.ordered_at + wait;
}

std::string proxy_problem(const store::View& view) {
  bool runs = false;
  model::TaskStatus last;
  if (const store::Row<model::Service> proxy = view.service_by_name(kProxyService)) {
    view.each_task_of_service(proxy->id, [&](const store::Row<model::Task>& task) {
      runs = runs || (task->wanted() && task->status.state == model::TaskState::running);
      if (task->status.conditions.worst() && task->status.applied_at >= last.applied_at)
        last = task->status;
    });
  }
  if (runs) return "";
  if (view.tagged<model::Network>(store::kIngressTag).empty())
    return "the proxy needs an ingress network; run `skep network create --ingress -d overlay "
           "ingress`";
  return "the proxy runs on no entry node" + (last.conditions.worst() ? ": " + last.error() : "");
}

std::set<std::string> due_hosts(const store::View& view, model::WallTime now) {
  std::set<std::string> due;
  const model::HttpsSettings& settings = view.cluster()->https;
  const bool answers_challenges = proxy_problem(view).empty();
  for (const Route& route : routes(view)) {
    const std::string name = ordered_name(settings, route.host);
    const std::string issuer = issuer_for(settings, name);
    if (issuer.empty() || !needs_certificate(view, route.host, now)) continue;
    const store::Row<Certificate> held = orders_of(view, name);
    if (held && (held->next_key || next_order_at(*held, now))) continue;
    if (answers_challenges || issuer == model::kPrivateIssuer || uses_dns(settings, name))
      due.insert(name);
  }
  return due;
}

std::vector<store::Row<Certificate>> useless(const store::View& view, model::WallTime now) {
  std::vector<store::Row<Certificate>> found;
  std::set<std::string> served;
  for (const Route& route : routes(view))
    served.insert(ordered_name(view.cluster()->https, route.host));
  view.each<Certificate>([&](const store::Row<Certificate>& one) {
    if (one->issuer != model::kPrivateIssuer && now < one->not_after) return;
    if (one->issuer == model::kImportedIssuer || now - one->ordered_at < wait_after(UINT32_MAX))
      return;
    if (!served.contains(one->hosts[0])) found.push_back(one);
  });
  return found;
}

void erase_useless(store::Draft& draft, model::WallTime now) {
  for (const auto& one : useless(draft, now)) erase_certificate(draft, *one);
}

Result<model::Nanoseconds> begin_order(store::Draft& draft, const std::string& host,
                                       model::IdSource& ids, model::WallTime now) {
  if (!due_hosts(draft, now).contains(host))
    return fail(ErrorKind::conflict, "no order for " + host + " is due");
  Certificate ordered = row_for(draft, {host}, "", ids);
  if (++ordered.orders == 1) ordered.problem.clear();
  ordered.ordered_at = now;
  draft.put(ordered);
  return std::min(wait_after(ordered.orders) * 9 / 10, kOrderTimeMax);
}

void note_problem(store::Draft& draft, const std::string& host, const Error& why,
                  model::IdSource& ids) {
  Certificate failed = row_for(draft, {host}, "", ids);
  failed.problem = model::printable(why.message.substr(0, kProblemBytesMax));
  if (why.kind == ErrorKind::exhausted) failed.orders = std::max(failed.orders, kOrdersWhenLimited);
  draft.put(std::move(failed));
}

Status apply_change(store::Draft& draft, const model::HttpsChange& change, model::IdSource& ids,
                    model::WallTime now) {
  switch (change.kind) {
    case model::HttpsChange::Kind::setup:
      return set_up(draft, change);
    case model::HttpsChange::Kind::store:
      return store_certificate(draft, change, ids, now);
    case model::HttpsChange::Kind::renew:
      return ask_for_renewal(draft, change.name);
    case model::HttpsChange::Kind::remove:
      return remove_own(draft, change.name);
    case model::HttpsChange::Kind::rotate:
      return rotate_keys(draft, change.keys);
    case model::HttpsChange::Kind::begin_dns:
      return begin_dns_order(draft, change, ids, now);
    case model::HttpsChange::Kind::fail_dns:
      return fail_dns_order(draft, change.name, change.problem);
    case model::HttpsChange::Kind::note_failing:
      return note_failing(draft, change, now);
  }
  return fail(ErrorKind::unimplemented, "the leader doesn't know this request about HTTPS");
}

}  // namespace skep::https
