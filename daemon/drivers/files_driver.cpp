// The documents of the three calls.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/files_driver.hpp"

#include <nlohmann/json.hpp>

#include "daemon/drivers/runtime_documents.hpp"
#include "daemon/drivers/typed_call.hpp"

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

json path_document(const ContainerPath& where) {
  json document = {{"id", where.id}, {"path", where.path}};
  if (!where.mounts) return document;
  document["mounts"] = json::array();
  for (const ContainerMount& mount : *where.mounts) document["mounts"].push_back(mount_json(mount));
  return document;
}

FileFacts read_file_facts(const json& document) {
  return {document.at("name").get<std::string>(), document.at("size").get<int64_t>(),
          document.at("mode").get<uint32_t>(), document.at("modified_at").get<std::string>(),
          document.value("link_target", "")};
}

}  // namespace

#define FILES_CALL(field) SKEP_OPERATION(SKEP_RUNTIME_FILES_1, skep_runtime_files_1, field)

asio::awaitable<Result<FileFacts>> FilesDriver::stat(ContainerPath where) {
  SKEP_CO_TRY(transfers_.check_offered(SKEP_RUNTIME_FILES_1));
  co_return co_await ask(*plugin_, FILES_CALL(stat), std::string(), to_text(path_document(where)),
                         CallOptions(), &read_file_facts);
}

asio::awaitable<Status> FilesDriver::read(ContainerPath where, Sink sink) {
  return transfers_.drain(FILES_CALL(read), path_document(where), std::move(sink));
}

asio::awaitable<Status> FilesDriver::write(ContainerPath where, ExtractRules rules, Source source) {
  json request = path_document(where);
  request["as_user"] = rules.as_user;
  request["keep_kinds"] = rules.keep_kinds;
  SKEP_CO_TRY(co_await transfers_.feed(FILES_CALL(write), request, std::move(source)));
  co_return Status();
}

}  // namespace skep::drivers
