// The endpoints of `docker cp`: stat a path in a container, download it as a tar archive, or upload
// an archive to extract there. Archives are streamed, and only the runtime driver parses them.
//
// Downloads go into the audit log like uploads, because a container's files include its secrets.
// SPDX-License-Identifier: Apache-2.0
#include <sys/stat.h>

#include <nlohmann/json.hpp>

#include "core/base/base64.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/process_streams.hpp"

namespace skep::api {
namespace {

constexpr size_t kCopiedPathMax = 4095;  // bytes, as in the kernel

// Converts a POSIX st_mode to the bits of Go's os.FileMode, which clients expect.
uint32_t go_file_mode(uint32_t mode) {
  const std::pair<bool, int> bits[] = {
      {S_ISDIR(mode), 31},         {S_ISLNK(mode), 27},  {S_ISBLK(mode) || S_ISCHR(mode), 26},
      {S_ISFIFO(mode), 25},        {S_ISSOCK(mode), 24}, {(mode & S_ISUID) != 0, 23},
      {(mode & S_ISGID) != 0, 22}, {S_ISCHR(mode), 21},  {(mode & S_ISVTX) != 0, 20}};
  uint32_t result = mode & 0777;
  for (const auto& [is_set, bit] : bits) result |= is_set ? 1U << bit : 0U;
  return result;
}

std::string path_stat_text(const drivers::FileFacts& facts) {
  const nlohmann::ordered_json json = {{"name", facts.name},
                                       {"size", facts.size},
                                       {"mode", go_file_mode(facts.mode)},
                                       {"mtime", facts.modified_at},
                                       {"linkTarget", facts.link_target}};
  return model::to_base64(json_text(json));
}

// Runs the `docker cp` operation `wanted` on the container path given by the query parameter
// `path`. The operation stops if the client disconnects.
Answer run_copy(Context& context, const Request& request, Exchange& exchange,
                agent::FileCopy wanted) {
  SKEP_CO_TRY_ASSIGN(const auto container, context.containers.find(request.parameter("id")));
  SKEP_CO_TRY(may_enter(context, request, *container, "copying files of"));
  wanted.path = request.query_value("path");
  if (wanted.path.empty() || wanted.path.size() > kCopiedPathMax) {
    co_return fail(ErrorKind::invalid, "query path: a path of 1 to 4095 bytes is needed");
  }
  // Audit now: the usual audit line is written when the request ends, which the client can delay.
  if (wanted.sink || wanted.source) {
    audit(request,
          (wanted.sink ? "copies from " : "copies to ") + container->id + " " + wanted.path);
  }
  asio::awaitable<Status> copying = context.access.copy(container->id, std::move(wanted));
  SKEP_CO_TRY(co_await while_connected(exchange, std::move(copying)));
  co_return Response::empty(200);
}

Answer get_archive(Context& context, const Request& request, Exchange& exchange) {
  agent::FileCopy wanted;
  wanted.on_facts = [&exchange](const drivers::FileFacts& facts) {
    exchange.set_header(kPathStatField, path_stat_text(facts));
  };
  if (request.method == "GET") {
    wanted.sink = [&exchange](std::string piece) {
      return write_archive(exchange, std::move(piece));
    };
  }
  return run_copy(context, request, exchange, std::move(wanted));
}

Answer put_archive(Context& context, const Request& request, Exchange& exchange) {
  agent::FileCopy wanted;
  wanted.source = [&exchange] { return exchange.read_body(); };
  wanted.rules.as_user = request.query_flag("copyUIDGID");
  wanted.rules.keep_kinds = request.query_flag("noOverwriteDirNonDir");
  return run_copy(context, request, exchange, std::move(wanted));
}

}  // namespace

const Routes kArchiveRoutes = {
    {"GET", "/containers/{id}/archive", &get_archive, kStackDeployOnNode},
    {"PUT", "/containers/{id}/archive", &put_archive, kStackDeployOnNode, Fresh::no, kStreamedBody},
};

}  // namespace skep::api
