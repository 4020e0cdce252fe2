// The gRPC client for containerd, and the only file that includes gRPC. Messages pass as
// ByteBuffers through the generic stub, so one instantiation of gRPC's templates serves every
// method. A server-streaming call is opened as a two-way stream, which is the same on the wire.
//
// Lifetime: each Operation (a call or timer) is deleted on the completion queue's thread when its
// proceed() returns true. The set `live` has those that a shutdown must cancel. Operations start
// only under the lock that guards `closing`, since gRPC aborts if one starts on a shut-down queue.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/rpc.hpp"

#include <grpcpp/alarm.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/generic/generic_stub.h>

#include <cctype>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <set>
#include <thread>
#include <vector>

#include "runtime-containerd/text.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

namespace {

constexpr int kReconnectMinMs = 50;
constexpr int kReconnectMaxMs = 2'000;
constexpr std::chrono::milliseconds kUnwantedPeriod{200};  // between two calls of `unwanted`

std::string method_path(const std::string& method) {
  if (method.starts_with('/')) return method;
  std::string package = method.substr(0, method.find('/'));
  package[0] = static_cast<char>(std::tolower(package[0]));
  return "/containerd.services." + package + ".v1." + method;
}

// Maps gRPC errors to skep's status codes. Any other error becomes SKEP_E_INTERNAL.
constexpr std::pair<RpcCode, skep_status> kStatusCodes[] = {
    {RpcCode::cancelled, SKEP_E_CANCELLED},
    {RpcCode::invalid_argument, SKEP_E_INVALID},
    {RpcCode::deadline_exceeded, SKEP_E_DEADLINE},
    {RpcCode::not_found, SKEP_E_NOTFOUND},
    {RpcCode::already_exists, SKEP_E_EXISTS},
    {RpcCode::permission_denied, SKEP_E_DENIED},
    {RpcCode::unauthenticated, SKEP_E_DENIED},
    {RpcCode::failed_precondition, SKEP_E_PRECONDITION},
    {RpcCode::unimplemented, SKEP_E_UNIMPLEMENTED}};

grpc::ByteBuffer to_buffer(const Message& message) {
  const std::string bytes = message.SerializeAsString();
  const grpc::Slice slice(bytes);
  return grpc::ByteBuffer(&slice, 1);
}

// Copies `buffer` to `bytes`. False if it can't be read; a complete message always can.
bool to_bytes(const grpc::ByteBuffer& buffer, std::string& bytes) {
  std::vector<grpc::Slice> slices;
  if (!buffer.Dump(&slices).ok()) return false;
  bytes.clear();
  for (const grpc::Slice& slice : slices) {
    bytes.append(reinterpret_cast<const char*>(slice.begin()), slice.size());
  }
  return true;
}

// Calls `done` with a call's status. No exception may escape the queue's thread, because that would
// terminate the process. If the callback throws (out of memory, unreadable reply), it is called
// once more with that error, so the waiting caller is notified. A second exception is only logged.
void complete(const Rpc::Done& done, RpcStatus status, const Rpc::Log& log) {
  std::string reason;
  try {
    return done(std::move(status));
  } catch (const std::exception& thrown) {
    reason = thrown.what();
  }
  try {
    log("an answer of containerd could not be handled: " + reason);
    done({RpcCode::unknown, "containerd's answer could not be handled: " + reason});
  } catch (const std::exception& thrown) {
    log(std::string("reporting that failed too: ") + thrown.what());
  }
}

RpcStatus from_grpc(const grpc::Status& status) {
  return {static_cast<RpcCode>(status.error_code()), status.error_message()};
}

class Operation {
 public:
  virtual ~Operation() = default;
  virtual void cancel() = 0;
  // Handles one queue event. Returns true if the operation has finished and should be deleted.
  virtual bool proceed(bool ok) = 0;
};

// Lets a caller cancel a gRPC call. The caller and the running call share ownership of this object,
// so cancel() is safe even after the call has ended.
class Handle final : public CallHandle {
 public:
  void cancel() override {
    const std::lock_guard lock(mutex_);
    if (context_) context_->TryCancel();
  }
  void attach(grpc::ClientContext* context) {
    const std::lock_guard lock(mutex_);
    context_ = context;
  }

 private:
  std::mutex mutex_;
  grpc::ClientContext* context_ = nullptr;
};

class RpcOperation : public Operation {
 public:
  explicit RpcOperation(std::shared_ptr<Handle> handle) : handle_(std::move(handle)) {
    handle_->attach(&context);
  }
  ~RpcOperation() override { handle_->attach(nullptr); }
  void cancel() override { context.TryCancel(); }
  grpc::ClientContext context;

 private:
  std::shared_ptr<Handle> handle_;
};

class Unary final : public RpcOperation {
 public:
  Unary(std::shared_ptr<Handle> handle, Message* reply, Rpc::Done done, const Rpc::Log& log)
      : RpcOperation(std::move(handle)), reply_(reply), done_(std::move(done)), log_(log) {}
  void begin(grpc::GenericStub& stub, const char* method, const grpc::ByteBuffer& request,
             grpc::CompletionQueue* queue) {
    reader_ = stub.PrepareUnaryCall(&context, method_path(method), request, queue);
    reader_->StartCall();
    reader_->Finish(&buffer_, &status_, static_cast<Operation*>(this));
  }
  bool proceed(bool) override {
    complete([this](RpcStatus status) { read_and_complete(std::move(status)); }, from_grpc(status_),
             log_);
    return true;
  }

 private:
  void read_and_complete(RpcStatus status) {
    std::string bytes;
    if (status.ok() && (!to_bytes(buffer_, bytes) || !reply_->ParseFromString(bytes))) {
      status = {RpcCode::unknown, "containerd's reply can't be read"};
    }
    done_(std::move(status));
  }

  Message* reply_;
  Rpc::Done done_;
  const Rpc::Log& log_;
  grpc::ByteBuffer buffer_;
  grpc::Status status_;
  std::unique_ptr<grpc::GenericClientAsyncResponseReader> reader_;
};

class Stream final : public RpcOperation {
 public:
  Stream(std::shared_ptr<Handle> handle, grpc::ByteBuffer request, Rpc::OnMessage on_message,
         Rpc::Done done, const Rpc::Log& log)
      : RpcOperation(std::move(handle)),
        request_(std::move(request)),
        on_message_(std::move(on_message)),
        done_(std::move(done)),
        log_(log) {}
  void begin(grpc::GenericStub& stub, const char* method, grpc::CompletionQueue* queue) {
    stream_ = stub.PrepareCall(&context, method_path(method), queue);
    stream_->StartCall(tag());
  }
  bool proceed(bool ok) override {
    switch (step_) {
      case Step::connect:
        if (!ok) return finish();
        step_ = Step::write;
        stream_->WriteLast(request_, grpc::WriteOptions(), tag());
        return false;
      case Step::write:
        if (!ok) return finish();
        step_ = Step::read;
        stream_->Read(&buffer_, tag());
        return false;
      case Step::read: {
        if (!ok || !take()) return finish();
        stream_->Read(&buffer_, tag());
        return false;
      }
      case Step::finish:
        complete(done_, refused_.ok() ? from_grpc(status_) : refused_, log_);
        return true;
    }
    return true;
  }

 private:
  enum class Step { connect, write, read, finish };
  void* tag() { return static_cast<Operation*>(this); }
  // Passes the received message to `on_message_`. Returns false if the message can't be read or
  // that callback throws. The stream must then end, because a message was lost.
  bool take() {
    try {
      std::string bytes;
      if (!to_bytes(buffer_, bytes)) return false;
      on_message_(bytes);
      return true;
    } catch (const std::exception& thrown) {
      refused_ = {RpcCode::unknown,
                  std::string("containerd's answer could not be handled: ") + thrown.what()};
      context.TryCancel();
      return false;
    }
  }
  bool finish() {
    step_ = Step::finish;
    stream_->Finish(&status_, tag());
    return false;
  }

  grpc::ByteBuffer request_;
  Rpc::OnMessage on_message_;
  Rpc::Done done_;
  const Rpc::Log& log_;
  RpcStatus refused_;  // why we aborted the stream; ok if we didn't
  grpc::ByteBuffer buffer_;
  grpc::Status status_;
  Step step_ = Step::connect;
  std::unique_ptr<grpc::GenericClientAsyncReaderWriter> stream_;
};

class Timer final : public Operation {
 public:
  Timer(std::function<void()> action, const Rpc::Log& log)
      : action_(std::move(action)), log_(log) {}
  void begin(grpc::CompletionQueue* queue, int delay_ms) {
    const auto when = std::chrono::system_clock::now() + std::chrono::milliseconds(delay_ms);
    alarm_.Set(queue, when, static_cast<Operation*>(this));
  }
  void cancel() override { alarm_.Cancel(); }
  bool proceed(bool ok) override {
    try {
      if (ok) action_();
    } catch (const std::exception& thrown) {
      log_(std::string("a timer's action threw an exception: ") + thrown.what());
    }
    return true;
  }

 private:
  std::function<void()> action_;
  const Rpc::Log& log_;
  grpc::Alarm alarm_;
};

}  // namespace

struct Rpc::Impl {
  std::string space;
  Log log;
  std::shared_ptr<grpc::Channel> channel;
  std::unique_ptr<grpc::GenericStub> stub;
  grpc::CompletionQueue queue;
  mutable std::mutex mutex;
  bool closing = false;       // guarded by mutex
  std::set<Operation*> live;  // guarded by mutex
  std::condition_variable none_live;
  std::thread thread;

  void prepare(grpc::ClientContext& context, const CallOptions& options) const {
    context.AddMetadata("containerd-namespace", space);
    if (!options.lease.empty()) context.AddMetadata("containerd-lease", options.lease);
    if (options.timeout_ms > 0) {
      context.set_deadline(std::chrono::system_clock::now() +
                           std::chrono::milliseconds(options.timeout_ms));
    }
  }
  void serve() {
    void* tag = nullptr;
    bool ok = false;
    while (queue.Next(&tag, &ok)) {
      auto* operation = static_cast<Operation*>(tag);
      if (!operation->proceed(ok)) continue;
      {
        const std::lock_guard lock(mutex);
        live.erase(operation);
      }
      none_live.notify_all();
      delete operation;
    }
  }
};

Rpc::Rpc(const std::string& address, std::string containerd_namespace, Log log)
    : impl_(std::make_unique<Impl>()) {
  impl_->space = std::move(containerd_namespace);
  impl_->log = std::move(log);
  grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, kReconnectMaxMs);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, kReconnectMinMs);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, kReconnectMaxMs);
  // Don't share a connection, and with it the reconnect back-off, with another driver's channel.
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetMaxReceiveMessageSize(-1);
  impl_->channel =
      grpc::CreateCustomChannel("unix://" + address, grpc::InsecureChannelCredentials(), arguments);
  impl_->stub = std::make_unique<grpc::GenericStub>(impl_->channel);
  impl_->thread = std::thread([impl = impl_.get()] { impl->serve(); });
}

Rpc::~Rpc() {
  stop();
}

void Rpc::stop() {
  {
    std::unique_lock lock(impl_->mutex);
    if (std::exchange(impl_->closing, true)) return;
    for (Operation* operation : impl_->live) operation->cancel();
    // Wait for the cancelled calls to end before shutting down the completion queue, because a
    // cancelled stream still receives its final status through that queue.
    impl_->none_live.wait(lock, [this] { return impl_->live.empty(); });
    impl_->queue.Shutdown();
  }
  impl_->thread.join();
}

bool Rpc::closing() const {
  const std::lock_guard lock(impl_->mutex);
  return impl_->closing;
}

CallHandlePtr Rpc::start(const char* method, const Message& request, Message* reply,
                         const CallOptions& options, Done done) {
  auto handle = std::make_shared<Handle>();
  const grpc::ByteBuffer buffer = to_buffer(request);
  {
    const std::lock_guard lock(impl_->mutex);
    if (!impl_->closing) {
      auto operation = std::make_unique<Unary>(handle, reply, std::move(done), impl_->log);
      impl_->prepare(operation->context, options);
      impl_->live.insert(operation.get());
      operation.release()->begin(*impl_->stub, method, buffer, &impl_->queue);
      return handle;
    }
  }
  done({RpcCode::cancelled, "the driver is ending"});
  return handle;
}

CallHandlePtr Rpc::stream(const char* method, const Message& request, const CallOptions& options,
                          OnMessage on_message, Done done) {
  auto handle = std::make_shared<Handle>();
  grpc::ByteBuffer buffer = to_buffer(request);
  {
    const std::lock_guard lock(impl_->mutex);
    if (!impl_->closing) {
      auto operation = std::make_unique<Stream>(handle, std::move(buffer), std::move(on_message),
                                                std::move(done), impl_->log);
      impl_->prepare(operation->context, options);
      impl_->live.insert(operation.get());
      operation.release()->begin(*impl_->stub, method, &impl_->queue);
      return handle;
    }
  }
  done({RpcCode::cancelled, "the driver is ending"});
  return handle;
}

void Rpc::read_stream(const char* method, const Message& request, OnMessage on_message) {
  const auto promise = std::make_shared<std::promise<RpcStatus>>();
  std::future<RpcStatus> end = promise->get_future();
  stream(method, request, {}, std::move(on_message),
         [promise](RpcStatus status) { promise->set_value(std::move(status)); });
  throw_if_failed(end.get());
}

void Rpc::after(int delay_ms, std::function<void()> action) {
  const std::lock_guard lock(impl_->mutex);
  if (impl_->closing) return;
  auto timer = std::make_unique<Timer>(std::move(action), impl_->log);
  impl_->live.insert(timer.get());
  timer.release()->begin(&impl_->queue, delay_ms);
}

// The state of a bidirectional gRPC stream. Each stream has its own completion queue, on which only
// one operation is pending at a time.
struct Rpc::Dialogue::State {
  Unwanted unwanted;
  grpc::CompletionQueue queue;
  grpc::ClientContext context;
  std::unique_ptr<grpc::GenericClientAsyncReaderWriter> stream;
  bool open = true;       // no operation has failed
  bool finished = false;  // the status was fetched

  bool succeeds() {
    void* tag = nullptr;
    bool ok = false;
    while (queue.AsyncNext(&tag, &ok, std::chrono::system_clock::now() + kUnwantedPeriod) ==
           grpc::CompletionQueue::TIMEOUT) {
      if (unwanted()) context.TryCancel();
    }
    return ok;
  }
  void write(const Message& message, grpc::WriteOptions options) {
    if (!open) return;
    const grpc::ByteBuffer buffer = to_buffer(message);
    stream->Write(buffer, options, this);
    open = succeeds();
  }
  RpcStatus finish() {
    grpc::Status status;
    finished = true;
    open = false;
    stream->Finish(&status, this);
    succeeds();
    return from_grpc(status);
  }
};

Rpc::Dialogue::Dialogue(Rpc& rpc, const char* method, std::string lease, Unwanted unwanted)
    : state_(std::make_unique<State>()) {
  state_->unwanted = std::move(unwanted);
  rpc.impl_->prepare(state_->context, {0, std::move(lease)});
  state_->stream =
      rpc.impl_->stub->PrepareCall(&state_->context, method_path(method), &state_->queue);
  state_->stream->StartCall(state_.get());
  state_->open = state_->succeeds();
}

Rpc::Dialogue::~Dialogue() {
  if (!state_->finished) {
    state_->context.TryCancel();
    state_->finish();
  }
  state_->queue.Shutdown();
  state_->succeeds();  // returns when the queue has shut down
}

void Rpc::Dialogue::send(const Message& message) {
  state_->write(message, grpc::WriteOptions());
}

void Rpc::Dialogue::send_last(const Message& message) {
  state_->write(message, grpc::WriteOptions().set_last_message());
}

bool Rpc::Dialogue::receive(Message& message) {
  grpc::ByteBuffer buffer;
  if (state_->open) {
    state_->stream->Read(&buffer, state_.get());
    state_->open = state_->succeeds();
  }
  if (!state_->open) {
    if (!state_->finished) throw_if_failed(state_->finish());
    return false;
  }
  std::string bytes;
  if (to_bytes(buffer, bytes) && message.ParseFromString(bytes)) return true;
  throw sdk::Failure(SKEP_E_INTERNAL, "containerd's reply can't be read");
}

void throw_if_failed(const RpcStatus& status) {
  if (status.ok()) return;
  if (status.code == RpcCode::unavailable) {
    throw sdk::Failure(SKEP_E_UNAVAILABLE, "containerd does not answer: " + status.message);
  }
  if (shows(status.message, Symptom::disk_full)) {
    throw sdk::Failure(SKEP_E_EXHAUSTED, "the disk is full: " + status.message);
  }
  for (const auto& [theirs, ours] : kStatusCodes) {
    if (status.code == theirs) throw sdk::Failure(ours, status.message);
  }
  throw sdk::Failure(SKEP_E_INTERNAL, status.message);
}

}  // namespace skep::containerd
