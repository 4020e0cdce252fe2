// Typed client for skep.runtime.files/1: a container's files, as tar archives.
//
// Bytes travel as in content_driver.hpp, and its rules and errors hold here too.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/drivers/content_driver.hpp"

namespace skep::drivers {

// A path in a container.
struct ContainerPath {
  std::string id;
  std::string path;
  // The mounts to set up for a stopped container. Absent if the container has a process.
  std::optional<std::vector<ContainerMount>> mounts{};
};

struct ExtractRules {
  bool as_user = false;     // the container's user owns the files, whatever the archive says
  bool keep_kinds = false;  // a folder and a file never replace each other
};

class FilesDriver {
 public:
  // The arguments are those of ContentDriver.
  FilesDriver(Plugin* plugin, std::string folder) : runtime_(plugin), folder_(std::move(folder)) {}

  boost::asio::awaitable<Result<FileFacts>> stat(ContainerPath where);
  boost::asio::awaitable<Status> read(ContainerPath where, Sink sink);
  boost::asio::awaitable<Status> write(ContainerPath where, ExtractRules rules, Source source);

 private:
  RuntimeClient runtime_;
  std::string folder_;
};

}  // namespace skep::drivers
