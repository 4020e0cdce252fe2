// Network to protobuf and back.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/codec/network.pb.h"

#include "core/model/codec/codec.hpp"
#include "core/model/codec/common.hpp"

namespace skep::codec {

void encode(const model::NetworkSpec& from, proto::NetworkSpec* to) {
  to->Clear();
  to->set_name(from.name);
  to->set_driver(from.driver);
  encode(from.labels, to->mutable_labels());
  encode(from.options, to->mutable_options());
  to->set_attachable(from.attachable);
  encode(from.subnet, to->mutable_subnet());
  encode(from.ip_range, to->mutable_ip_range());
  to->set_gateway(from.gateway.bits);
}

Result<model::NetworkSpec> decode(const proto::NetworkSpec& from) {
  model::NetworkSpec to;
  to.name = from.name();
  to.driver = from.driver();
  SKEP_TRY_ASSIGN(to.labels, decode_map(from.labels(), "network: labels"));
  SKEP_TRY_ASSIGN(to.options, decode_map(from.options(), "network: options"));
  to.attachable = from.attachable();
  SKEP_TRY_ASSIGN(to.subnet, within(decode(from.subnet()), "network: subnet"));
  SKEP_TRY_ASSIGN(to.ip_range, within(decode(from.ip_range()), "network: ip_range"));
  to.gateway = {from.gateway()};
  return to;
}

void encode(const model::Network& from, proto::Network* to) {
  to->Clear();
  to->set_id(encode_id(from.id));
  encode(from.meta, to->mutable_meta());
  encode(from.spec, to->mutable_spec());
  to->set_ingress(from.ingress);
  to->set_subnet(from.subnet.str());
  to->set_gateway(from.gateway.str());
  to->set_vxlan_id(from.vxlan_id);
  to->set_last_address(from.last_address.bits);
}

Result<model::Network> decode(const proto::Network& from) {
  model::Network to;
  SKEP_TRY_ASSIGN(to.id, decode_id<model::NetworkId>(from.id(), "network: id"));
  to.meta = decode_meta(from.meta());
  to.ingress = from.ingress();
  to.vxlan_id = from.vxlan_id();
  to.last_address = {from.last_address()};
  to.subnet = model::Cidr::parse(from.subnet()).value_or(model::Cidr{});
  to.gateway = model::Ipv4::parse(from.gateway()).value_or(model::Ipv4{});
  if (!to.subnet || !to.gateway) {
    return fail(ErrorKind::invalid, "network: the subnet or the gateway is not IPv4");
  }
  SKEP_TRY_ASSIGN(to.spec, decode(from.spec()));
  return to;
}

}  // namespace skep::codec
