// The documents, and the FIFO of each transfer.
//
// We hold both ends of the FIFO from before the call. So the driver can open it at any time without
// losing bytes, and sees its end only when we close ours.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/content_driver.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/write.hpp>
#include <cstring>
#include <nlohmann/json.hpp>
#include <variant>

#include "core/model/ids.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/drivers/runtime_documents.hpp"
#include "daemon/drivers/typed_call.hpp"

namespace skep::drivers {
namespace {

namespace asio = boost::asio;

constexpr size_t kPieceBytes = size_t{64} << 10;

struct TransferFifo {
  explicit TransferFifo(const asio::any_io_executor& loop) : reader(loop), writer(loop) {}
  ~TransferFifo() { unlink(path.c_str()); }
  TransferFifo(const TransferFifo&) = delete;
  TransferFifo& operator=(const TransferFifo&) = delete;

  Status make_in(const std::string& folder) {
    path = folder + "/" + model::id_text(base::RandomIds().next());
    const auto open_as = [this](int mode, asio::posix::stream_descriptor& end) {
      const int fd = open(path.c_str(), mode | O_NONBLOCK | O_CLOEXEC);
      if (fd >= 0) end.assign(fd);
      return fd >= 0;
    };
    if (mkfifo(path.c_str(), 0600) == 0 && open_as(O_RDONLY, reader) && open_as(O_WRONLY, writer)) {
      return {};
    }
    return fail(ErrorKind::internal, "can't make " + path + ": " + std::strerror(errno));
  }

  // Ends the bytes, and leaves the outcome to the other half of the transfer, which cancels this one.
  asio::awaitable<void> close_and_wait() {
    writer.close();
    for (;;) co_await async::sleep_for(std::chrono::hours(1));
  }

  std::string path;
  asio::posix::stream_descriptor reader;
  asio::posix::stream_descriptor writer;
};

// Returns only if the source fails.
asio::awaitable<Error> fill_fifo(TransferFifo& fifo, const Source& source) {
  for (;;) {
    const Result<std::optional<std::string>> piece = co_await source();
    if (!piece) co_return piece.error();
    if (!*piece) co_await fifo.close_and_wait();
    co_await asio::async_write(fifo.writer, asio::buffer(**piece), asio::use_awaitable);
  }
}

// Returns only if the call fails.
asio::awaitable<Error> call_then_close(TransferFifo& fifo,
                                       asio::awaitable<Result<std::string>> call) {
  const Result<std::string> reply = co_await std::move(call);
  if (reply) co_await fifo.close_and_wait();
  co_return reply.error();
}

asio::awaitable<Status> empty_fifo(TransferFifo& fifo, const Sink& sink) {
  for (;;) {
    std::string piece(kPieceBytes, '\0');
    const auto [error, count] = co_await fifo.reader.async_read_some(
        asio::buffer(piece), asio::as_tuple(asio::use_awaitable));
    if (error == asio::error::eof) co_return Status();
    if (error) co_return fail(ErrorKind::cancelled, error.message());
    piece.resize(count);
    const bool taken = co_await sink(std::move(piece));
    if (!taken) co_return fail(ErrorKind::cancelled, "the receiver has gone");
  }
}

CallOptions without_deadline() {
  CallOptions options;
  options.deadline_ms = kNoDeadline;
  return options;
}

Blob read_blob(const json& document) {
  return {document.at("digest").get<std::string>(), document.at("size").get<int64_t>(),
          document.value("media_type", "")};
}

std::vector<Blob> read_blobs(const json& document) {
  std::vector<Blob> blobs;
  for (const json& entry : document.at("blobs")) blobs.push_back(read_blob(entry));
  return blobs;
}

ImageManifest read_manifest(const json& document) {
  return {read_blob(document.at("manifest")), read_blobs(document)};
}

images::DiskSpace read_space(const json& document) {
  return {document.at("used_bytes").get<int64_t>(), document.at("free_bytes").get<int64_t>()};
}

}  // namespace

#define CONTENT_CALL(field) SKEP_OPERATION(SKEP_RUNTIME_CONTENT_1, skep_runtime_content_1, field)

Status ContentDriver::check_offered(std::string_view interface) const {
  if (plugin_ != nullptr && plugin_->has(interface)) return {};
  return fail(ErrorKind::unimplemented, "the runtime driver lacks " + std::string(interface));
}

asio::awaitable<Result<std::string>> ContentDriver::feed(const host::Operation& operation,
                                                         json request, Source source) {
  using namespace asio::experimental::awaitable_operators;
  SKEP_CO_TRY(check_offered(operation.interface));
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  TransferFifo fifo(loop);
  SKEP_CO_TRY(fifo.make_in(folder_));
  request["fifo"] = fifo.path;
  asio::awaitable<Result<std::string>> call =
      plugin_->call(operation, std::string(), to_text(request), without_deadline());
  std::variant<Result<std::string>, Error> first =
      co_await (std::move(call) || fill_fifo(fifo, source));
  if (first.index() == 1) co_return fail(std::get<1>(first));
  co_return std::get<0>(std::move(first));
}

asio::awaitable<Status> ContentDriver::drain(const host::Operation& operation, json request,
                                             Sink sink) {
  using namespace asio::experimental::awaitable_operators;
  SKEP_CO_TRY(check_offered(operation.interface));
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  TransferFifo fifo(loop);
  SKEP_CO_TRY(fifo.make_in(folder_));
  request["fifo"] = fifo.path;
  asio::awaitable<Result<std::string>> call =
      plugin_->call(operation, std::string(), to_text(request), without_deadline());
  const std::variant<Status, Error> first =
      co_await (empty_fifo(fifo, sink) || call_then_close(fifo, std::move(call)));
  if (first.index() == 1) co_return fail(std::get<1>(first));
  co_return std::get<0>(first);
}

asio::awaitable<Result<std::vector<Blob>>> ContentDriver::stat(std::vector<std::string> digests) {
  SKEP_CO_TRY(check_offered());
  const json request = {{"digests", digests}};
  co_return co_await ask(*plugin_, CONTENT_CALL(stat), std::string(), to_text(request),
                         CallOptions(), &read_blobs);
}

asio::awaitable<Result<ImageManifest>> ContentDriver::manifest(std::string reference_or_id) {
  SKEP_CO_TRY(check_offered());
  const json request = {{"image", reference_or_id}};
  co_return co_await ask(*plugin_, CONTENT_CALL(manifest), std::string(), to_text(request),
                         CallOptions(), &read_manifest);
}

asio::awaitable<Status> ContentDriver::read(std::string digest, int64_t offset, Sink sink) {
  const json request = {{"digest", digest}, {"offset", offset}};
  return drain(CONTENT_CALL(read), request, std::move(sink));
}

asio::awaitable<Status> ContentDriver::write(std::string digest, Source source) {
  const json request = {{"digest", digest}};
  SKEP_CO_TRY(co_await feed(CONTENT_CALL(write), request, std::move(source)));
  co_return Status();
}

asio::awaitable<Status> ContentDriver::tag(std::string image, std::string name, Keep keep) {
  SKEP_CO_TRY(check_offered());
  const json request = {{"image", image}, {"name", name}, {"keep", keep == Keep::yes}};
  co_return co_await call_for_status(*plugin_, CONTENT_CALL(tag), std::string(), to_text(request),
                                     without_deadline());
}

asio::awaitable<Result<std::vector<LoadedImage>>> ContentDriver::load(Source source, Keep keep) {
  const json request = {{"unnamed", keep == Keep::no}};
  SKEP_CO_TRY_ASSIGN(const std::string reply,
                     co_await feed(CONTENT_CALL(load), request, std::move(source)));
  std::vector<LoadedImage> images;
  const auto decode = [&images](const json& document) {
    for (const json& entry : document.at("images")) {
      images.push_back({entry.at("id").get<std::string>(), entry.value("name", "")});
    }
  };
  SKEP_CO_TRY(read_document(*plugin_, reply, decode));
  co_return images;
}

asio::awaitable<Status> ContentDriver::save(std::vector<std::string> references_or_ids, Sink sink) {
  const json request = {{"images", references_or_ids}};
  return drain(CONTENT_CALL(save), request, std::move(sink));
}

asio::awaitable<Result<Blob>> ContentDriver::push(std::string reference,
                                                  std::optional<RegistryAuth> auth,
                                                  std::function<void(PullProgress)> on_progress) {
  SKEP_CO_TRY(check_offered());
  json request = {{"image", reference}};
  if (auth) request["auth"] = to_json(*auth);
  CallOptions options = stream_of(*plugin_, &pull_progress, std::move(on_progress));
  co_return co_await ask(*plugin_, CONTENT_CALL(push), std::string(), to_text(request),
                         std::move(options), &read_blob);
}

asio::awaitable<Result<images::DiskSpace>> ContentDriver::space() {
  SKEP_CO_TRY(check_offered());
  co_return co_await ask(*plugin_, CONTENT_CALL(space), std::string(), "{}", CallOptions(),
                         &read_space);
}

}  // namespace skep::drivers
