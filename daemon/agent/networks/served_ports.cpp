// A file is a page of the feed. Files and full copies appear by a rename, so skepd may die at any step.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/served_ports.hpp"

#include <filesystem>
#include <fstream>
#include <sstream>

#include "daemon/base/folders.hpp"
#include "daemon/base/log.hpp"
#include "daemon/transport/topic_pages.hpp"

namespace skep::agent {
namespace {

constexpr const char* kServedPortsFolder = "/served-ports";

bool write_served(const std::string& folder, const drivers::BalancedService& service,
                  const endpoints::Table& table) {
  const std::optional<model::IdBits> id = model::parse_id_text(service.service);
  if (!id) return true;  // a host-mode port, which agent.db has
  const std::string draft = folder + ".file";
  std::ofstream file(draft);
  file << transport::encode_entry(*table.find<endpoints::ServiceEntry>(*id));
  for (const drivers::BalancedService::Backend& backend : service.backends) {
    const model::IdBits task = model::parse_id_text(backend.task).value();
    file << transport::encode_entry(*table.find<endpoints::TaskEntry>(task));
  }
  file.close();
  return file && std::rename(draft.c_str(), (folder + "/" + service.service).c_str()) == 0;
}

}  // namespace

void save_served_ports(const std::string& run_dir,
                       const drivers::NumberedChange<drivers::BalancedService>& change,
                       const endpoints::Table& table) {
  const std::string folder = run_dir + kServedPortsFolder;
  const std::string draft = folder + ".new";
  std::error_code missing;
  const auto discard = [&] {
    std::filesystem::remove_all(draft, missing);
    std::filesystem::rename(folder, draft, missing);
    std::filesystem::remove_all(draft, missing);
  };
  const bool full = change.base_generation == 0;
  if (!full && !std::filesystem::exists(folder, missing)) return;
  if (full) discard();
  bool saved = !full || base::make_folder(draft, base::FolderMode::closed);
  for (const std::string& id : change.remove) std::filesystem::remove(folder + "/" + id, missing);
  for (const drivers::BalancedService& service : change.upsert)
    saved = saved && write_served(full ? draft : folder, service, table);
  if (saved && (!full || std::rename(draft.c_str(), folder.c_str()) == 0)) return;
  base::log_warning("agent", "can't write the copy of the published ports in " + folder);
  discard();
}

std::optional<std::vector<endpoints::Entry>> load_served_ports(const std::string& run_dir) {
  std::error_code error;
  std::vector<endpoints::Entry> all;
  for (const auto& file :
       std::filesystem::directory_iterator(run_dir + kServedPortsFolder, error)) {
    std::ostringstream bytes;
    bytes << std::ifstream(file.path()).rdbuf();
    const Result<transport::TopicPage> page = transport::decode_page(bytes.str());
    if (!bytes || !page) return std::nullopt;
    all.insert(all.end(), page->change.upsert.begin(), page->change.upsert.end());
  }
  if (error) return std::nullopt;
  return all;
}

}  // namespace skep::agent
