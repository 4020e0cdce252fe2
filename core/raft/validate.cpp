// Checks the structure of a peer's message, field by field.
// SPDX-License-Identifier: Apache-2.0
#include "core/raft/types.hpp"

namespace skep::raft {
namespace {

// The highest index or term accepted from a peer. No real group reaches it; more could overflow.
constexpr uint64_t kCountMax = uint64_t{1} << 62;

Status wrong(const std::string& what) {
  return fail(ErrorKind::invalid, "invalid raft message: " + what);
}

Status check(const VoteRequest& request, Term term) {
  if (request.last_index.value > kCountMax) return wrong("a log index out of range");
  if (request.last_term > term) return wrong("a candidate whose log is ahead of its term");
  return {};
}

Status check(const Entry& entry) {
  if (!entry.bytes) return wrong("an entry without bytes");
  if (entry.bytes->size() > kEntryBytesMax) return wrong("an entry over the limit");
  switch (entry.kind) {
    case EntryKind::normal:
      return {};
    case EntryKind::noop:
      return entry.bytes->empty() ? Status{} : wrong("a no-op with bytes");
    case EntryKind::configuration: {
      auto configuration = decode_configuration(*entry.bytes);
      if (!configuration) return fail(configuration.error().within("a raft message"));
      return {};
    }
  }
  return wrong("an entry of an unknown kind");
}

Status check(const AppendRequest& request, Term term) {
  if (request.previous_index.value > kCountMax) return wrong("a log index out of range");
  if (!request.previous_index && request.previous_term) return wrong("index 0 has no term");
  if (request.round == 0) return wrong("an append without a round");
  if (request.commit_only && !request.entries.empty())
    return wrong("a commit notice that carries entries");
  if (request.entries.size() > kAppendEntriesMax) return wrong("too many entries in one append");
  Index index = request.previous_index;
  Term last = request.previous_term;
  for (const Entry& entry : request.entries) {
    SKEP_TRY(check(entry));
    index = index.next();
    if (entry.index != index) return wrong("the entries do not follow each other");
    if (entry.term < last || !entry.term) return wrong("the terms of the entries decrease");
    last = entry.term;
  }
  if (last > term) return wrong("an entry of a later term than the leader's");
  return {};
}

Status check(const SnapshotChunk& chunk, Term term) {
  if (!chunk.at.index || chunk.at.index.value > kCountMax)
    return wrong("a snapshot with an invalid index");
  if (!chunk.at.term || chunk.at.term > term) return wrong("a snapshot of a later term");
  if (!chunk.bytes) return wrong("a chunk without bytes");
  if (chunk.bytes->size() > kSnapshotChunkBytes) return wrong("a chunk over the limit");
  if (chunk.offset > kCountMax) return wrong("a snapshot offset out of range");
  if (chunk.at.configuration == Configuration{}) return {};
  return check(chunk.at.configuration);
}

Status check(const AppendReply& reply, Term) {
  if (reply.match.value > kCountMax || reply.previous_index.value > kCountMax ||
      reply.conflict_index.value > kCountMax) {
    return wrong("a log index out of range");
  }
  return {};
}

template <class Body>
Status check(const Body&, Term) {
  return {};
}

}  // namespace

Status check_shape(const Message& message) {
  if (!message.from || message.from == message.to)
    return wrong("its sender is missing or is the receiver");
  if (message.term.value > kCountMax) return wrong("a term out of range");
  if (message.recent_elections > kRecentElectionsMax) return wrong("too many recent elections");
  return std::visit([&](const auto& body) { return check(body, message.term); }, message.body);
}

}  // namespace skep::raft
