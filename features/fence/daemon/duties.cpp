// The file is fences.json in the data folder: a list of duties, as in messages.hpp.
// SPDX-License-Identifier: Apache-2.0
#include "features/fence/daemon/duties.hpp"

#include <algorithm>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include "daemon/agent/containers/containers.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/within.hpp"
#include "daemon/base/companion.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::fence {
namespace {

namespace asio = boost::asio;
using Local = asio::local::stream_protocol;

constexpr ptrdiff_t kDoneKeptMax = 64;  // against orders that come late
constexpr std::chrono::seconds kReplyWithin{5};

std::string file_in(const NodeFolders& folders) {
  return folders.data + "/fences.json";
}
std::string socket_in(const NodeFolders& folders) {
  return folders.run + "/fence.sock";
}
std::string program_in(const NodeFolders& folders) {
  return std::filesystem::path(folders.programs) / "skep-fence";
}

// Returns what has arrived until the end or an error.
asio::awaitable<std::string> exchange(Descriptor link, std::string line) {
  Local::socket socket(co_await asio::this_coro::executor, Local(), link.release());
  std::string answer;
  const auto [error, size] =
      co_await asio::async_write(socket, asio::buffer(line), asio::as_tuple(asio::use_awaitable));
  if (!error)
    co_await asio::async_read(socket, asio::dynamic_buffer(answer, kMessageBytesMax),
                              asio::as_tuple(asio::use_awaitable));
  co_return answer;
}

}  // namespace

Result<std::vector<Duty>> load_duties(const NodeFolders& folders) {
  if (os::file_identity(file_in(folders)).empty()) return {};
  SKEP_TRY_ASSIGN(const std::string text,
                  or_error(ErrorKind::internal, os::read_file(file_in(folders))));
  return decode<std::vector<Duty>>(text).map_error([&](const Error& error) {
    return Error{error.kind,
                 file_in(folders) + " is damaged; stop this node's containers, and remove it"};
  });
}

asio::awaitable<Status> store_duty(NodeFolders folders, Duty duty) {
  SKEP_CO_TRY_ASSIGN(std::vector<Duty> all, load_duties(folders));
  std::erase_if(all, [&](const Duty& one) { return one.id == duty.id; });
  all.push_back(std::move(duty));
  if (std::ranges::count(all, Step::done, &Duty::step) > kDoneKeptMax)
    all.erase(std::ranges::find(all, Step::done, &Duty::step));
  std::function<Status()> write = [path = file_in(folders), text = encode(all)] {
    return or_error(ErrorKind::internal, os::replace_file(path, text));
  };
  async::BlockingWork disk;
  co_return co_await disk.run(std::move(write));
}

bool add_if_covered(const agent::Container& container, Telling& telling) {
  const Duty& duty = telling.duty;
  if (duty.task) {
    if (container.id != agent::container_id_of(duty.task)) return false;
    telling.has_process = container.has_process();
    return true;
  }
  const auto is_covered = [&](const agent::ContainerMount& mount) {
    return std::ranges::count(duty.volumes, mount.name) > 0;
  };
  if (container.namespace_path.empty() || std::ranges::none_of(container.mounts, is_covered))
    return false;
  telling.namespaces.push_back(container.namespace_path);
  return true;
}

asio::awaitable<Result<Reply>> tell(NodeFolders folders, Telling telling) {
  if (telling.duty.task) telling.container = agent::container_id_of(telling.duty.task);
  auto link = os::connect_unix(socket_in(folders), SOCK_STREAM | SOCK_NONBLOCK);
  if (!link && telling.duty.step == Step::done) co_return Reply();
  std::optional<base::LinkedCompanion> started;
  if (!link) {
    const base::CompanionOptions options{program_in(folders), socket_in(folders)};
    SKEP_CO_TRY_ASSIGN(base::LinkedCompanion made, base::replace_companion(options, SOCK_STREAM));
    started.emplace(std::move(made));
  }
  const auto answer = co_await async::within(
      kReplyWithin, exchange(std::move(started ? started->link : *link), encode(telling) + "\n"));
  Result<Reply> reply = decode<Reply>(answer.value_or(""));
  if (!reply) co_return fail(ErrorKind::unavailable, "skep-fence doesn't answer");
  co_return reply;
}

void replace_if_outdated(const NodeFolders& folders, const Reply& reply) {
  const std::string installed = os::file_identity(program_in(folders));
  if (!installed.empty() && !reply.program.empty() && reply.program != installed)
    unlink(socket_in(folders).c_str());
}

}  // namespace skep::fence
