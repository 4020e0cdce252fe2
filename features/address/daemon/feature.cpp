// What addresses add to skepd: the leader's and the nodes' work, a metric, and these routes below /skep/v1.
//
//   GET    /addresses                   [{"Name", "Address", "By", "Nodes", "NodeIDs", "Former", "State", "Problem", "Job"}]
//   POST   /addresses                   {"Name", "IP", "DNS", "LAN", "Provider", "Image", "Command", "Keys", "Constraints"}
//   DELETE /addresses/NAME
//   POST   /addresses/NAME/move?to=     answers {"To"}
//   POST   /addresses-spare?node=       all addresses leave that node for some minutes
//
// Each write returns once it is stored, and "State" tells when it has had its effect.
// SPDX-License-Identifier: Apache-2.0
#include "features/address/feature.hpp"

#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/handler/pinned_image.hpp"
#include "daemon/api/metrics/exposition.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/features.hpp"
#include "features/address/daemon/managers.hpp"
#include "features/address/daemon/node.hpp"
#include "features/address/rules/choice.hpp"
#include "features/address/rules/jobs.hpp"
#include "features/address/rules/requests.hpp"
#include "features/address/rules/standing.hpp"
#include "sdk/os/json.hpp"

namespace skep::address {
namespace {

using api::Answer, api::Context, api::Exchange, api::Fresh, api::Request, api::Response, api::Role;
using model::AddressChange;

nlohmann::json describe(const store::View& view, const model::FloatingAddress& address,
                        model::WallTime now) {
  const model::AddressSpec& spec = address.spec;
  const Standing standing = standing_of(view, address, now);
  nlohmann::json json = {{"Name", spec.name},
                         {"Address", spec.kind == Kind::dns ? spec.host : spec.ip.str()},
                         {"By", spec.kind == Kind::lan  ? "lan"
                                : spec.provider.empty() ? "command"
                                                        : spec.provider},
                         {"TTL", spec.kind == Kind::dns ? kRecordTtl.count() : 0},
                         {"Nodes", names_of(view, address.targets)},
                         {"NodeIDs", nlohmann::json::array()},
                         {"Former", names_of(view, address.former)},
                         {"State", standing.state},
                         {"Problem", standing.problem},
                         {"Job", address.job ? address.job.str() : ""}};
  for (const model::AddressTarget& one : address.targets) json["NodeIDs"] += one.node.str();
  return json;
}

Answer list_addresses(Context& context, const Request&, Exchange&) {
  api::LargeRead read = co_await api::LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* view, read.store());
  nlohmann::json all = nlohmann::json::array();
  const auto list = [&, now = context.options.now()] {
    for (const model::FloatingAddress& address : view->cluster()->addresses)
      all += describe(*view, address, now);
    return Status();
  };
  SKEP_CO_TRY(co_await read.run(list));
  co_return Response::json(api::json_text(all));
}

Result<model::AddressSpec> spec_in(const std::string& body) {
  model::AddressSpec spec;
  std::string ip;
  bool is_on_lan = false;
  try {
    nlohmann::json given = parse_json(body);
    const auto take = [&](const char* key, auto& into) {
      if (given.contains(key)) given.at(key).get_to(into);
      given.erase(key);
    };
    take("Name", spec.name);
    take("IP", ip);
    take("DNS", spec.host);
    take("LAN", is_on_lan);
    take("Provider", spec.provider);
    take("Image", spec.image);
    take("Command", spec.command);
    take("Keys", spec.keys);
    take("Constraints", spec.constraints);
    if (!given.empty()) return fail(ErrorKind::invalid, "unknown setting " + given.begin().key());
  } catch (const nlohmann::json::exception&) {  // its words may quote a key
    return fail(ErrorKind::invalid,
                "expected a JSON object of texts, lists of texts, and the flag LAN");
  }
  const std::optional<model::Ipv4> parsed = model::Ipv4::parse(ip);
  if (!ip.empty() && !parsed)
    return fail(ErrorKind::invalid,
                "--ip takes one IPv4 address without a prefix, such as 192.0.2.100");
  spec.ip = parsed.value_or(model::Ipv4());
  spec.host = model::lower_case(spec.host.ends_with('.') ? spec.host.substr(0, spec.host.size() - 1)
                                                         : spec.host);
  spec.kind = is_on_lan ? Kind::lan : spec.host.empty() ? Kind::routed : Kind::dns;
  if (spec.image.empty() && !spec.provider.empty())
    spec.image = spec.kind == Kind::dns ? kLexiconImage : kHcloudImage;
  SKEP_TRY(check_spec(spec));
  return spec;
}

Answer write_change(Context& context, AddressChange change) {
  const model::FeatureRequest write = request_for(change);
  SKEP_CO_TRY(co_await context.control.write(write));
  const nlohmann::json json = {{"To", change.node ? change.node.str() : ""}};
  co_return Response::json(api::json_text(json)).about("address", change.spec.name);
}

Answer put_address(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(api::need_store(context));
  AddressChange change;
  SKEP_CO_TRY_ASSIGN(change.spec, spec_in(request.body));
  if (!change.spec.image.empty()) {
    SKEP_CO_TRY_ASSIGN(change.spec.image,
                       co_await api::pinned_image(context, change.spec.image, "--image"));
  }
  co_return co_await write_change(context, change);
}

template <AddressChange::Kind kKind>
Answer change_address(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* view, api::need_store(context));
  AddressChange change{kKind};
  if (kKind != AddressChange::Kind::spare) change.spec.name = request.parameter("name");
  if (kKind != AddressChange::Kind::remove) {
    SKEP_CO_TRY_ASSIGN(
        const auto node,
        api::find_node(*view,
                       request.query_value(kKind == AddressChange::Kind::move ? "to" : "node")));
    change.node = node->id;
  }
  co_return co_await write_change(context, change);
}

void add_address_metrics(api::Exposition& out, const store::View& view) {
  if (!view.cluster()) return;
  for (const model::FloatingAddress& address : view.cluster()->addresses) {
    // Labels: address
    out.add(api::MetricLabels().with("address", address.spec.name),
            {{"skep_address_problem", !standing_of(view, address, base::wall_now()).problem.empty(),
              "1 if `skep address ls` shows a problem for it."}});
  }
}

const api::Routes kRoutes = {
    {"GET", "/skep/v1/addresses", &list_addresses, Role::read, Fresh::preferred},
    {"POST", "/skep/v1/addresses", &put_address, Role::admin},
    {"DELETE", "/skep/v1/addresses/{name}", &change_address<AddressChange::Kind::remove>,
     Role::admin},
    {"POST", "/skep/v1/addresses/{name}/move", &change_address<AddressChange::Kind::move>,
     Role::admin, Fresh::required},
    {"POST", "/skep/v1/addresses-spare", &change_address<AddressChange::Kind::spare>, Role::admin,
     Fresh::required},
    {"POST", kOrderPath, &obey_order, Role::admin},
};

void start_work(Context& context, async::CoroutineGroup& group) {
  start_on_managers(context, group);
  group.start(keep_companion(context));
}

}  // namespace

constinit const DaemonFeature kDaemon = {
    .rules = &kRules,
    .routes = &kRoutes,
    .add_metrics = &add_address_metrics,
    .start_with_api = &start_work,
};

}  // namespace skep::address
