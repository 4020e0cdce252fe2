// Parses DNS queries and writes replies, in the wire format of RFC 1035 and RFC 6891. A reply
// copies the query's header and question, and its records refer to the queried name by a
// compression pointer. So a crafted name can't make a reply expensive to build.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/dns/answer.hpp"

#include <algorithm>
#include <initializer_list>
#include <optional>
#include <utility>

namespace skep::dns {
namespace {

using namespace std::string_view_literals;

constexpr size_t kPlainUdpBytes = 512;  // RFC 1035
constexpr size_t kEdnsUdpBytes = 4096;  // replies cross loopback only, so nothing is fragmented
constexpr size_t kTcpBytes = 65535;
constexpr size_t kHeaderBytes = 12;
constexpr size_t kLabelBytesMax = 63;
constexpr size_t kNameBytesMax = 255;
constexpr size_t kAddressRecordBytes = 16;
constexpr size_t kEdnsRecordBytes = 11;  // without options

// Offsets in the header, and the bits of its flags.
constexpr size_t kFlagsAt = 2, kCountsAt = 4, kAdditionalCountAt = 10;
constexpr size_t kResponse = 0x8000, kOpcodeBits = 0x7800, kAuthoritative = 0x0400;
constexpr size_t kTruncated = 0x0200, kRecursionDesired = 0x0100, kRecursionAvailable = 0x0080;
constexpr size_t kCodeBits = 0x000f;

constexpr size_t kNoError = 0, kFormatError = 1, kServerFailure = 2, kNoSuchName = 3;
constexpr size_t kNotImplemented = 4, kRefused = 5;
constexpr size_t kTypeA = 1, kTypePtr = 12, kTypeAny = 255, kClassInternet = 1;
// The record types that can lead to an address: A, CNAME, AAAA, SVCB, HTTPS and ANY. If the queried
// name exists in the cluster, as a service's name does, a query of these types is never forwarded.
// A public server's answer could send the client to an outside address.
constexpr size_t kAddressTypes[] = {kTypeA, 5, 28, 64, 65, kTypeAny};
constexpr size_t kQuestionPointer = 0xc000 | kHeaderBytes;
constexpr std::string_view kEdnsStart = "\0\0\x29"sv;  // the root's name, and the type OPT

struct Query {
  std::string_view message;
  std::string_view question;  // as it is in the message
  std::string name;  // in lower case and without the final dot; a dot inside a label is escaped
  size_t type = 0;
  size_t record_class = 0;
  std::string_view edns;  // the start of the EDNS record; empty if there is none
  bool is_own = false;    // it asks below kOwnDomain, which `name` lacks

  bool asks_for(size_t wanted) const { return type == wanted || type == kTypeAny; }
  bool has_other_edns_version() const { return !edns.empty() && edns[6] != 0; }
};

// Reads a big-endian 16-bit number at offset `at`. Requires: both bytes exist.
size_t word_at(std::string_view bytes, size_t at) {
  return size_t{static_cast<uint8_t>(bytes[at])} << 8 | static_cast<uint8_t>(bytes[at + 1]);
}

// Encodes each number as 16 bits in network order.
std::string wire_words(std::initializer_list<size_t> numbers) {
  std::string bytes;
  for (const size_t number : numbers) {
    bytes += static_cast<char>(number >> 8);
    bytes += static_cast<char>(number);
  }
  return bytes;
}

// Parses a query with one question and at most one more record. DNS name compression isn't handled,
// because a message's first name is never compressed. Requires: the message has a header.
std::optional<Query> parse_query(std::string_view message) {
  if (message.size() > kQueryBytesMax || message.substr(kCountsAt, 6) != wire_words({1, 0, 0}))
    return std::nullopt;
  Query query{.message = message};
  size_t at = kHeaderBytes;
  while (at < message.size() && message[at] != 0) {
    const size_t length = static_cast<uint8_t>(message[at]);
    if (length > kLabelBytesMax) return std::nullopt;
    if (at > kHeaderBytes) query.name += '.';
    for (const char letter : message.substr(at + 1, length)) {
      if (letter == '.' || letter == '\\') query.name += '\\';
      query.name += letter >= 'A' && letter <= 'Z' ? static_cast<char>(letter - 'A' + 'a') : letter;
    }
    at += 1 + length;
  }
  const size_t end = at + 5;  // the last, empty label, type and class
  if (end > message.size() || at + 1 - kHeaderBytes > kNameBytesMax) return std::nullopt;
  query.question = message.substr(kHeaderBytes, end - kHeaderBytes);
  query.type = word_at(message, at + 1);
  query.record_class = word_at(message, at + 3);
  const size_t additional = word_at(message, kAdditionalCountAt);
  if (additional == 0) return query;
  const std::string_view record = message.substr(end, kEdnsRecordBytes);
  if (additional > 1 || record.size() < kEdnsRecordBytes) return std::nullopt;
  if (record.starts_with(kEdnsStart)) query.edns = record;  // else a signature, for an upstream
  return query;
}

// The first four bytes of a reply: the id and the flags. `flags` includes the response code.
std::string reply_start(std::string_view message, size_t flags) {
  const size_t kept = word_at(message, kFlagsAt) & (kOpcodeBits | kRecursionDesired);
  return wire_words({word_at(message, 0), kResponse | kRecursionAvailable | kept | flags});
}

// Replies with just a header and the error `code`, for a message that wasn't parsed.
Decision reject(std::string_view message, size_t code) {
  return {Decision::Action::reply, reply_start(message, code) + wire_words({0, 0, 0, 0})};
}

// Builds the reply to `query`. `answers` holds `count` encoded answer records.
Decision reply_with(const Query& query, size_t flags, const std::string& answers = "",
                    size_t count = 0) {
  const size_t additional = query.edns.empty() ? 0 : 1;
  std::string reply = reply_start(query.message, flags) + wire_words({1, count, 0, additional});
  reply += query.question;
  reply += answers;
  if (additional != 0) {
    const size_t code = query.has_other_edns_version() ? 0x0100 : 0;  // BADVERS
    reply += kEdnsStart;
    reply += wire_words({kEdnsUdpBytes, code, 0, 0});
  }
  return {Decision::Action::reply, std::move(reply)};
}

std::string answer_record(size_t type, const std::string& data) {
  return wire_words({kQuestionPointer, type, kClassInternet, 0, kTtlSeconds, data.size()}) + data;
}

// Encodes a name as DNS labels. Empty if DNS can't represent the name.
std::string wire_name(std::string_view name) {
  std::string bytes;
  while (!name.empty()) {
    const std::string_view label = name.substr(0, name.find('.'));
    if (label.empty() || label.size() > kLabelBytesMax) return "";
    bytes += static_cast<char>(label.size());
    bytes += label;
    name.remove_prefix(std::min(name.size(), label.size() + 1));
  }
  return bytes.size() < kNameBytesMax ? bytes + '\0' : std::string();
}

// Parses the name of a reverse lookup: "5.1.0.10.in-addr.arpa" gives 10.0.1.5.
std::optional<model::Ipv4> reverse_address(std::string_view name) {
  constexpr std::string_view kSuffix = ".in-addr.arpa";
  if (!name.ends_with(kSuffix)) return std::nullopt;
  name.remove_suffix(kSuffix.size());
  const std::optional<model::Ipv4> reversed = model::Ipv4::parse(name);
  if (!reversed) return std::nullopt;
  return model::Ipv4{__builtin_bswap32(reversed->bits)};
}

size_t reply_bytes_max(const Query& query, Transport transport) {
  if (transport == Transport::tcp) return kTcpBytes;
  if (query.edns.empty()) return kPlainUdpBytes;
  return std::clamp(word_at(query.edns, kEdnsStart.size()), kPlainUdpBytes, kEdnsUdpBytes);
}

Decision reply_with_addresses(const Query& query, Transport transport,
                              const std::vector<model::Ipv4>& addresses) {
  const size_t room =
      reply_bytes_max(query, transport) - kHeaderBytes - query.question.size() - query.edns.size();
  const size_t count = std::min(addresses.size(), room / kAddressRecordBytes);
  std::string answers;
  for (size_t index = 0; index < count; ++index) {
    const size_t bits = addresses[index].bits;
    answers += answer_record(kTypeA, wire_words({bits >> 16, bits}));
  }
  // TC means "ask again over TCP".
  const bool truncated = count < addresses.size() && transport == Transport::udp;
  return reply_with(query, kAuthoritative | (truncated ? kTruncated : 0), answers, count);
}

// Decides to forward the query to an upstream server if that is allowed, and otherwise returns
// `fallback`. A container without outside access (`confined`) could leak data through forwarded
// queries. So its queries are forwarded only if it has its own DNS servers configured, which are
// contacted from its own network namespace.
Decision forward_or(Decision fallback, const Client& client) {
  if (!client.confined || !client.upstreams.empty()) fallback.action = Decision::Action::forward;
  return fallback;
}

// Handles a query for a name that exists in the cluster but has no record of the queried type. A
// name with a dot may also be a public domain, so its non-address queries are forwarded upstream.
Decision reply_without_records(const Query& query, size_t code, const Client& client) {
  Decision own = reply_with(query, kAuthoritative | code);
  if (query.is_own || query.name.find('.') == std::string::npos ||
      std::ranges::count(kAddressTypes, query.type) > 0)
    return own;
  own.known_name = true;
  return forward_or(std::move(own), client);
}

}  // namespace

Decision decide(std::string_view message, Transport transport, const NameTable& names,
                const Client& client, std::minstd_rand& random) {
  // Ignore a short header, or a response: answering one could start a loop between two servers.
  if (message.size() < kHeaderBytes || (word_at(message, kFlagsAt) & kResponse) != 0) return {};
  if ((word_at(message, kFlagsAt) & kOpcodeBits) != 0) return reject(message, kNotImplemented);
  std::optional<Query> parsed = parse_query(message);
  if (!parsed) return reject(message, kFormatError);
  Query& query = *parsed;
  query.is_own = query.name.ends_with("." + std::string(kOwnDomain));
  if (query.is_own) query.name.resize(query.name.size() - kOwnDomain.size() - 1);
  if (query.has_other_edns_version()) return reply_with(query, kNoError);
  if (query.record_class != kClassInternet) return reply_with(query, kRefused);

  std::vector<model::Ipv4> addresses = names.addresses(client, query.name);
  const std::optional<model::Ipv4> reverse = reverse_address(query.name);
  const std::optional<std::string> host = reverse ? names.name_of(client, *reverse) : std::nullopt;
  if (addresses.empty() && !host) {
    if (query.is_own || names.knows(client, query.name))
      return reply_without_records(query, kNoSuchName, client);
    return forward_or(reply_with(query, kServerFailure), client);
  }
  if (host && query.asks_for(kTypePtr)) {
    const std::string target = wire_name(*host);
    if (!target.empty())
      return reply_with(query, kAuthoritative, answer_record(kTypePtr, target), 1);
  } else if (query.asks_for(kTypeA)) {
    std::shuffle(addresses.begin(), addresses.end(), random);
    return reply_with_addresses(query, transport, addresses);
  }
  return host ? reply_with(query, kAuthoritative) : reply_without_records(query, kNoError, client);
}

std::string forwarded_reply(Decision decision, std::optional<std::string> upstream) {
  const bool passes =
      upstream && (!decision.known_name || (word_at(*upstream, kFlagsAt) & kCodeBits) == kNoError);
  return std::move(passes ? *upstream : decision.reply);
}

bool is_reply_to(std::string_view query, std::string_view reply) {
  return reply.size() >= kHeaderBytes && (word_at(reply, kFlagsAt) & kResponse) != 0 &&
         reply.substr(0, 2) == query.substr(0, 2);
}

bool is_server_failure(std::string_view reply) {
  const size_t code = word_at(reply, kFlagsAt) & kCodeBits;
  return code == kServerFailure || code == kRefused;
}

}  // namespace skep::dns
