// Saves the balancer's ingress services to disk, and loads them after a restart of skepd. Each file
// holds one service and its backends, encoded as the managers send them. Files and whole folders
// are put in place by a rename, so a crash at any point is safe.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/cluster/served_ports.hpp"

#include <filesystem>

#include "daemon/base/folders.hpp"
#include "daemon/base/log.hpp"
#include "daemon/transport/topic_pages.hpp"
#include "sdk/os/files.hpp"

namespace skep::agent {
namespace {

constexpr const char* kServedPortsFolder = "/served-ports";

bool write_served(const std::string& folder, const drivers::LbService& service,
                  const endpoints::Table& table) {
  const std::optional<model::IdBits> id = model::parse_id_text(service.service);
  if (!id) return true;  // a host-mode port, which agent.db has
  std::string page = transport::encode_entry(*table.find<endpoints::ServiceEntry>(*id));
  for (const drivers::LbBackend& backend : service.backends) {
    const model::IdBits task = model::parse_id_text(backend.task).value();
    page += transport::encode_entry(*table.find<endpoints::TaskEntry>(task));
  }
  const os::ReplaceOptions options{.sync = false, .draft = folder + ".file"};
  return os::replace_file(folder + "/" + service.service, page, options).has_value();
}

}  // namespace

void save_served_ports(const std::string& run_dir,
                       const drivers::NumberedChange<drivers::LbService>& change,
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
  for (const drivers::LbService& service : change.upsert)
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
    const std::string bytes = os::read_or_empty(file.path());
    const Result<transport::TopicPage> page = transport::decode_page(bytes);
    if (bytes.empty() || !page) return std::nullopt;
    all.insert(all.end(), page->change.upsert.begin(), page->change.upsert.end());
  }
  if (error) return std::nullopt;
  return all;
}

}  // namespace skep::agent
