// The field tables of HTTPS. They are a part of tables.cpp, which alone includes this file.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/codec/enums.hpp"
#include "core/model/codec/fields.hpp"

namespace skep::codec {

void fields(auto& visit, Is<model::HttpsSettings> auto& value) {
  SKEP_FIELD(directory);
  SKEP_FIELD(directory_ca);
  SKEP_FIELD(email);
  SKEP_FIELD(skip_check);
  SKEP_FIELD(private_domains);
  SKEP_FIELD(image);
  SKEP_FIELD(entry_nodes);
  SKEP_FIELD(trusted);
  SKEP_FIELD(proxy_protocol);
  SKEP_FIELD(dns_provider);
  SKEP_FIELD(dns_domains);
  SKEP_FIELD(dns_resolvers);
  SKEP_FIELD(dns_image);
}

void fields(auto& visit, Is<model::HttpsCredentials> auto& value) {
  SKEP_FIELD(dns_keys);
  SKEP_FIELD(eab_id);
  SKEP_FIELD(eab_key);
}

void fields(auto& visit, Is<model::HttpsKeys> auto& value) {
  SKEP_FIELD(account_key_pem);
  SKEP_FIELD(thumbprint);
  SKEP_FIELD(root_pem);
  SKEP_FIELD(root_key_pem);
  SKEP_FIELD(dns_account_key_pem);
  SKEP_FIELD(retired_keys);
  SKEP_FIELD(relay_key);
}

void fields(auto& visit, Is<model::Certificate> auto& value) {
  SKEP_FIELD(id);
  SKEP_FIELD(meta);
  SKEP_FIELD(hosts);
  SKEP_FIELD(issuer);
  SKEP_FIELD_AS(not_before, not_before_unix_ns);
  SKEP_FIELD_AS(not_after, not_after_unix_ns);
  SKEP_FIELD_AS(stored_at, stored_at_unix_ns);
  SKEP_FIELD_AS(ordered_at, ordered_at_unix_ns);
  SKEP_FIELD(orders);
  SKEP_FIELD(renewal_asked);
  SKEP_FIELD(problem);
  visit(OrNone{value.secret}, SKEP_WIRE(secret));
  visit(OrNone{value.dns_job}, SKEP_WIRE(dns_job));
  visit(OrNone{value.next_key}, SKEP_WIRE(next_key));
}

template <>
Status check(const model::Certificate& value) {
  if (value.hosts.empty()) return fail(ErrorKind::invalid, "hosts: there is none");
  return {};
}

void fields(auto& visit, Is<model::HttpsChange> auto& value) {
  SKEP_FIELD(kind);
  SKEP_FIELD(settings);
  SKEP_FIELD(keys);
  SKEP_FIELD(name);
  SKEP_FIELD(hosts);
  SKEP_FIELD(issuer);
  SKEP_FIELD_AS(not_before, not_before_unix_ns);
  SKEP_FIELD_AS(not_after, not_after_unix_ns);
  SKEP_FIELD(pem);
  SKEP_FIELD(credentials);
  SKEP_FIELD(request_pem);
  SKEP_FIELD(problem);
  SKEP_FIELD(services);
  SKEP_FIELD(failing);
  SKEP_FIELD(counts);
}

}  // namespace skep::codec
