// Streams image data and container files to and from the runtime driver, with one FIFO per call.
//
// skepd opens both ends of the FIFO before the call. So the driver can open it at any time without
// losing bytes, and reads EOF only when skepd closes its writing end.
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
#include <variant>

#include "core/base/ids.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/random_ids.hpp"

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

  // Closes the FIFO's writing end, and never returns. A transfer runs its writing and reading sides
  // concurrently, and takes the result of the first to finish. A writer that is done waits here to
  // be cancelled, so that the reader can drain the FIFO and supply the result.
  asio::awaitable<void> close_and_wait() {
    writer.close();
    for (;;) co_await async::sleep_for(std::chrono::hours(1));
  }

  std::string path;
  asio::posix::stream_descriptor reader;
  asio::posix::stream_descriptor writer;
};

// Writes the source's bytes into the FIFO. Returns only if the source fails.
asio::awaitable<Error> fill_fifo(TransferFifo& fifo, const Source& source) {
  for (;;) {
    const Result<std::optional<std::string>> piece = co_await source();
    if (!piece) co_return piece.error();
    if (!*piece) co_await fifo.close_and_wait();
    co_await asio::async_write(fifo.writer, asio::buffer(**piece), asio::use_awaitable);
  }
}

// Awaits a driver call that writes into the FIFO, and returns its error if it fails. On success,
// closes the writing end and waits to be cancelled once the reader has drained the FIFO.
asio::awaitable<Error> call_then_close(TransferFifo& fifo, asio::awaitable<Status> call) {
  const Status reply = co_await std::move(call);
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

// Runs a driver call, and feeds it the bytes of `source` through a FIFO.
template <class T>
Client::Reply<T> feed(std::string folder, Source source, FifoCall<T> call) {
  using namespace asio::experimental::awaitable_operators;
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  TransferFifo fifo(loop);
  SKEP_CO_TRY(fifo.make_in(folder));
  std::variant<Result<T>, Error> first = co_await (call(fifo.path) || fill_fifo(fifo, source));
  if (first.index() == 1) co_return fail(std::get<1>(first));
  co_return std::get<0>(std::move(first));
}

std::optional<std::vector<Mount>> mounts_of(const ContainerPath& where) {
  return where.mounts ? std::optional(driver_mounts(*where.mounts)) : std::nullopt;
}

}  // namespace

asio::awaitable<Status> drain_fifo(std::string folder, Sink sink, FifoCall<void> call) {
  using namespace asio::experimental::awaitable_operators;
  const asio::any_io_executor loop = co_await asio::this_coro::executor;
  TransferFifo fifo(loop);
  SKEP_CO_TRY(fifo.make_in(folder));
  const std::variant<Status, Error> first =
      co_await (empty_fifo(fifo, sink) || call_then_close(fifo, call(fifo.path)));
  if (first.index() == 1) co_return fail(std::get<1>(first));
  co_return std::get<0>(first);
}

asio::awaitable<Status> feed_fifo(std::string folder, Source source, FifoCall<void> call) {
  return feed<void>(std::move(folder), std::move(source), std::move(call));
}

asio::awaitable<Result<std::vector<Blob>>> ContentDriver::stat(std::vector<std::string> digests) {
  return runtime_.content_stat(std::move(digests));
}

asio::awaitable<Result<ImageManifest>> ContentDriver::manifest(std::string reference_or_id) {
  return runtime_.content_manifest(std::move(reference_or_id));
}

asio::awaitable<Status> ContentDriver::read(std::string digest, int64_t offset, Sink sink) {
  return drain_fifo(folder_, std::move(sink), [=, this](const std::string& fifo) {
    return runtime_.content_read(digest, offset, fifo);
  });
}

asio::awaitable<Status> ContentDriver::write(std::string digest, Source source) {
  return feed<void>(folder_, std::move(source), [=, this](const std::string& fifo) {
    return runtime_.content_write(digest, fifo);
  });
}

asio::awaitable<Status> ContentDriver::tag(std::string image, std::string name, Keep keep) {
  return runtime_.content_tag(std::move(image), std::move(name), keep == Keep::yes);
}

asio::awaitable<Result<std::vector<LoadedImage>>> ContentDriver::load(Source source, Keep keep) {
  return feed<std::vector<LoadedImage>>(
      folder_, std::move(source), [=, this](const std::string& fifo) {
        return runtime_.content_load(fifo, /*unnamed=*/keep == Keep::no);
      });
}

asio::awaitable<Status> ContentDriver::save(std::vector<std::string> references_or_ids, Sink sink) {
  return drain_fifo(folder_, std::move(sink), [=, this](const std::string& fifo) {
    return runtime_.content_save(references_or_ids, fifo);
  });
}

asio::awaitable<Result<Blob>> ContentDriver::push(std::string reference,
                                                  std::optional<RegistryAuth> auth,
                                                  std::function<void(PullProgress)> on_progress) {
  return runtime_.content_push(reference, auth, [on_progress](const PushProgress& item) {
    if (on_progress) on_progress({item.layer, item.status, item.current, item.total});
  });
}

asio::awaitable<Result<images::DiskSpace>> ContentDriver::space() {
  SKEP_CO_TRY_ASSIGN(const ImageSpace disk, co_await runtime_.content_space());
  co_return images::DiskSpace{disk.used_bytes, disk.free_bytes};
}

asio::awaitable<Result<FileFacts>> FilesDriver::stat(ContainerPath where) {
  return runtime_.file_stat(where.id, where.path, mounts_of(where));
}

asio::awaitable<Status> FilesDriver::read(ContainerPath where, Sink sink) {
  return drain_fifo(folder_, std::move(sink), [=, this](const std::string& fifo) {
    return runtime_.file_read(where.id, where.path, mounts_of(where), fifo);
  });
}

asio::awaitable<Status> FilesDriver::write(ContainerPath where, ExtractRules rules, Source source) {
  return feed<void>(folder_, std::move(source), [=, this](const std::string& fifo) {
    return runtime_.file_write(where.id, where.path, mounts_of(where), fifo, rules.as_user,
                               rules.keep_kinds);
  });
}

}  // namespace skep::drivers
