// Serves `docker service logs` for a service or a task. The manager sends one request to each node
// that has any of the tasks (node_logs.cpp), and merges the responses by time.
//
// GET /skep/v1/task-logs serves `skep`. It merges the logs of each service or task that a parameter `of` names, always
// in frames. `origin` is names, ids or none, and `id-digits` says how much of a task's id that shows. With `missing`, an error
// frame comes whenever the set of missing logs may have changed. It names them all, or is empty, and the stream goes on.
//
// A node that can't answer doesn't delay the others. It is reported in an error at the end of the
// stream or, with `follow`, in an extra log line. With `follow` the manager also polls the store:
// it connects to nodes that get a new task, and reconnects to lost nodes, resuming after their last
// line. The stream then ends when the task ends or the service is removed. See
// docs/internals/containers.md#logs-and-streams.
//
// The connections to the nodes share one budget for their flow-control windows, so that a stalled
// client doesn't make the manager buffer a full window for every node.
//
// A stalled client costs about 20 KB for each node, plus 1 MB of shared buffers. A long line is
// held up to three times. With 64 nodes or more, each node sends 4 KiB per round trip.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <list>
#include <map>
#include <set>
#include <utility>

#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/rules/redaction.hpp"
#include "core/rules/system_objects.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/logs/line_origins.hpp"
#include "daemon/api/logs/log_format.hpp"
#include "daemon/api/logs/log_merge.hpp"
#include "daemon/api/logs/log_search.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/clock.hpp"

namespace skep::api {
namespace {

constexpr std::chrono::seconds kLogRetryPause{1};
constexpr std::chrono::seconds kLogOrderWaitMax{10};  // for a silent node; then the others go ahead
constexpr std::chrono::minutes kLogSilenceMax{5};     // --since may search a large log

// The reasons why logs are missing from an answer. Nodes supply some of them, so their size and number are bounded.
class MissingLogs {
 public:
  void add(std::string_view reason) {
    if (reasons_.size() < kReasonsMax) reasons_.insert(shown(reason));
  }
  void remove(std::string_view reason) { reasons_.erase(shown(reason)); }
  // Empty if nothing is missing.
  std::string text() const {
    std::string list;
    for (const std::string& reason : reasons_) {
      const bool is_full = list.size() >= kListBytesMax;
      model::append_item(list, "; ", is_full ? "..." : reason);
      if (is_full) break;
    }
    return list.empty() ? "" : "the logs are incomplete: " + list;
  }

 private:
  static constexpr size_t kReasonsMax = 1024, kReasonBytesMax = 512, kListBytesMax = 4 << 10;
  static std::string shown(std::string_view reason) {
    return model::printable(reason.substr(0, kReasonBytesMax));
  }

  std::set<std::string> reasons_;
};

struct LogSubject {
  model::ServiceId service;
  model::TaskId task;          // none: all of its tasks
  bool former = false;         // also those that have left its history
  bool hides_secrets = false;  // those that the one task mounts
};

// A summary of the requested tasks on one node, counting only those that may have written a log.
struct LoggingTasks {
  model::TaskId any;
  uint64_t checksum = 0;  // of the tasks' ids
  bool some_run = false;
  bool has_former = false;  // the node keeps logs of tasks that the store no longer has
};

struct LogSurvey {
  std::map<model::NodeId, LoggingTasks> nodes;
  bool is_over = true;  // no further task will write
};

// Finds the nodes that may have logs of `subject`. Takes time linear in the service's tasks.
LogSurvey survey_logs(const store::View& store, const LogSubject& subject, model::WallTime now) {
  LogSurvey survey;
  const auto visit = [&survey](const store::Row<model::Task>& task) {
    if (!task->status.container || (task->status.container->pid == 0 && !task->ended())) return;
    LoggingTasks& tasks = survey.nodes[task->node];
    tasks.any = task->id;
    tasks.checksum += task->id.bits.low;
    tasks.some_run = tasks.some_run || !task->ended();
  };
  if (!subject.task) {
    store.each_task_of_service(subject.service, visit);
    const store::Row<model::Service> service = store.service(subject.service);
    survey.is_over = !service;
    for (size_t i = 0; service && subject.former && i < service->log_nodes.size(); ++i) {
      const model::LogNode& one = service->log_nodes[i];
      const store::Row<model::Node> node = store.node(one.node);
      if (node && !node->has_left() && now < one.until) survey.nodes[one.node].has_former = true;
    }
  } else if (const store::Row<model::Task> only = store.task(subject.task)) {
    visit(only);
    survey.is_over = only->ended() || !only->wanted();
  }
  return survey;
}

model::Redactor secrets_of(const store::View& store, model::TaskId id) {
  model::Redactor secrets;
  const store::Row<model::Task> task = store.task(id);
  const store::Row<model::ServiceSpec> spec = task ? store.spec_of(*task) : nullptr;
  if (!spec) return secrets;
  for (const model::FileReference& file : spec->task.container.secrets) {
    if (const auto secret = store.by_name<model::Secret>(file.name))
      secrets.add_secret(secret->spec.data);
  }
  return secrets;
}

asio::awaitable<Status> failed_source(Status failure) {
  co_return failure;
}

asio::awaitable<void> outlast_silence(LogMerge::Queue& queue) {
  asio::steady_timer timer(co_await asio::this_coro::executor, kLogOrderWaitMax);
  co_await timer.async_wait(asio::use_awaitable);
  queue.go_live();
  timer.expires_after(kLogSilenceMax);
  co_await timer.async_wait(asio::use_awaitable);
}

// Reads the next piece of a node's past log lines. It needs a timeout, because past lines are
// merged strictly by time, so the lines of all other nodes wait for this read.
asio::awaitable<Result<std::optional<std::string>>> read_old_lines(std::string node_name,
                                                                   NodeReply& reply,
                                                                   LogMerge::Queue& queue) {
  using namespace asio::experimental::awaitable_operators;
  auto first = co_await (reply.read() || outlast_silence(queue));
  if (first.index() == 0) co_return std::move(std::get<0>(first));
  co_return fail(ErrorKind::unavailable, node_name + ": no line within 5 minutes");
}

// The sources of one subject.
class SubjectFeed {
 public:
  SubjectFeed(Context& context, const Request& request, LogSubject subject, agent::LogQuery query,
              LogSearch search, MissingLogs& missing)
      : context_(context),
        request_(request),
        subject_(subject),
        query_(std::move(query)),
        search_(std::move(search)),
        missing_(missing) {}

  asio::awaitable<bool> add_sources(LogMerge& merge);
  // Prepares a line for the client. A problem becomes a warning.
  void amend(TaskLine& line);
  // Finds the nodes that may have the requested logs. Call it before streaming begins.
  asio::awaitable<Status> survey();
  Status may_ask() const {
    return may_ask_nodes(survey_.nodes.size(), "name a task, or use a log driver");
  }

 private:
  struct NodeProgress {
    agent::LogQuery query;             // for the lines that it hasn't sent yet
    std::optional<uint64_t> checksum;  // of its tasks when it was asked; absent if that failed
    size_t window_bytes = 0;           // its share of the budget, while it is asked
    bool is_asked = false;
    std::string outage;  // why this node's logs are missing, if the client was told so
    model::TaskId task;  // one of its tasks, to which warnings are ascribed
    base::MonoTime retry_at;
    size_t turn = 0;  // its position among the nodes that are asked together
  };

  asio::awaitable<Status> ask(model::NodeId node, LogMerge::Queue& queue);
  asio::awaitable<Status> receive(model::NodeId node, LogMerge::Queue& queue);
  bool may_show(const TaskLine& line, bool is_live) const;
  asio::awaitable<void> end_history(TaskLine end, LogMerge::Queue& queue);
  std::string name_of(model::NodeId node) const;

  Context& context_;
  const Request& request_;
  const LogSubject subject_;
  agent::LogQuery query_;  // for the next new node
  const LogSearch search_;
  LogSurvey survey_;
  std::optional<model::Redactor> secrets_;
  std::map<model::NodeId, NodeProgress> nodes_;
  size_t spare_window_bytes_ = 2 * transport::Tunnel::kWindowBytes;
  bool begun_ = false;
  bool has_outgrown_ = false;  // the tasks are on more nodes than may be asked
  MissingLogs& missing_;
};

asio::awaitable<Status> SubjectFeed::survey() {
  LargeRead read = co_await LargeRead::begin(context_);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  LogSurvey found;
  const auto look = [&, now = context_.options.now()] {
    found = survey_logs(*store, subject_, now);
    if (subject_.hides_secrets && !secrets_) secrets_ = secrets_of(*store, subject_.task);
    return Status();
  };
  SKEP_CO_TRY(co_await read.run(look));
  survey_ = std::move(found);
  co_return Status();
}

asio::awaitable<bool> SubjectFeed::add_sources(LogMerge& merge) {
  const bool is_first = !std::exchange(begun_, true);
  if (!is_first && !query_.follow) co_return false;
  if (!is_first) {
    if (const Status looked = co_await survey(); !looked) {
      missing_.add(looked.error().message);
      query_.follow = false;
      co_return false;
    }
  }
  if (const Status allowed = may_ask(); !allowed) {
    // The service now runs on more nodes than one request may fetch logs from. Tell the client
    // once, and keep reading from the nodes that are already connected.
    if (!std::exchange(has_outgrown_, true)) {
      const auto& [node, tasks] = *survey_.nodes.begin();
      merge.add({.task = tasks.any, .node = node, .service = subject_.service},
                [allowed](LogMerge::Queue&) { return failed_source(allowed); });
    }
    co_return true;
  }
  size_t added = 0;
  const size_t offered_bytes = spare_window_bytes_ / 2;  // the rest is for later nodes
  for (const auto& [node, tasks] : survey_.nodes) {
    const auto [place, is_new] = nodes_.try_emplace(node);
    NodeProgress& progress = place->second;
    if (is_new) progress.query = query_;
    if (progress.is_asked || progress.checksum == tasks.checksum) continue;
    if (!is_new && !progress.checksum &&
        (survey_.is_over || base::mono_time() < progress.retry_at)) {
      continue;
    }
    progress.is_asked = true;
    progress.task = tasks.any;
    progress.turn = added++;
    progress.window_bytes = offered_bytes / survey_.nodes.size();
    spare_window_bytes_ -= progress.window_bytes;
    progress.checksum = tasks.checksum;
    // Ask the node to follow its logs only if one of the tasks is running on it. Following a
    // container that never started would never end.
    progress.query.follow = query_.follow && tasks.some_run;
    merge.add({.task = tasks.any, .node = node, .service = subject_.service},
              [this, asked = node](LogMerge::Queue& queue) { return ask(asked, queue); });
  }
  query_.tail.reset();  // `tail` doesn't apply to tasks that start later
  co_return query_.follow && !survey_.is_over;
}

// Reads one node's lines into `queue`. Returns an error only once for each outage of the node.
asio::awaitable<Status> SubjectFeed::ask(model::NodeId node, LogMerge::Queue& queue) {
  const Status outcome = co_await async::catching(receive(node, queue));
  NodeProgress& progress = nodes_.at(node);
  progress.is_asked = false;
  spare_window_bytes_ += progress.window_bytes;
  if (outcome) co_return Status();
  progress.checksum.reset();
  progress.retry_at = base::mono_time() + kLogRetryPause;
  if (!progress.outage.empty()) co_return Status();
  progress.outage = outcome.error().message;
  co_return outcome;
}

asio::awaitable<Status> SubjectFeed::receive(model::NodeId node, LogMerge::Queue& queue) {
  NodeProgress& progress = nodes_.at(node);
  co_await wait_to_ask(base::mono_time(), progress.turn);
  NodeRequest wish;
  wish.window_bytes = progress.window_bytes;
  wish.target = "/skep/v1/logs?service=" + subject_.service.str() + "&" +
                log_query_text(progress.query) + search_.query_text() +
                (subject_.task ? "&task=" + subject_.task.str() : std::string());
  SKEP_CO_TRY_ASSIGN(const std::unique_ptr<NodeReply> reply,
                     co_await ask_node(context_, request_, node, std::move(wish)));
  SKEP_CO_TRY(co_await reply->check());
  TaskLineDecoder decoder;
  bool is_live = false;
  model::TaskId last_shown;  // of this piece, which spares most lines a look into the store
  while (true) {
    Result<std::optional<TaskLine>> next = decoder.next();
    if (!next) co_return fail(next.error().within(name_of(node)));
    if (!next->has_value()) {
      auto reading = is_live ? reply->read() : read_old_lines(name_of(node), *reply, queue);
      SKEP_CO_TRY_ASSIGN(const std::optional<std::string> piece, co_await std::move(reading));
      if (!piece) co_return Status();
      decoder.feed(*piece);
      last_shown = {};
      continue;
    }
    TaskLine& line = **next;
    line.node = node;
    line.service = subject_.service;
    progress.query.since = std::max(progress.query.since, line.time + model::Nanoseconds(1));
    if (line.kind == TaskLine::Kind::history_end) {
      is_live = true;
      co_await end_history(std::move(line), queue);
    } else if ((line.task == last_shown && last_shown) || may_show(line, is_live)) {
      last_shown = line.task;
      if (queue.is_full()) co_await queue.await_room();
      queue.push(std::move(line));
    }
  }
}

// Takes note that a node has sent all its past lines. `end` is its line of Kind::history_end.
asio::awaitable<void> SubjectFeed::end_history(TaskLine end, LogMerge::Queue& queue) {
  NodeProgress& progress = nodes_.at(end.node);
  progress.query.tail.reset();
  progress.query.former = false;
  const std::string_view lost = search_.lost_on_old_nodes();
  if (!lost.empty() && end.text != kKnowsLogSearch) {
    TaskLine problem = end;
    problem.kind = TaskLine::Kind::problem;
    problem.task = progress.task;
    problem.text = name_of(end.node) + ": its older skep " + std::string(lost) + "; upgrade it";
    co_await queue.await_room();
    queue.push(std::move(problem));
  }
  if (!progress.outage.empty()) {
    end.text = std::exchange(progress.outage, "");
    co_await queue.await_room();
    queue.push(std::move(end));
  }
  queue.go_live();
}

std::string SubjectFeed::name_of(model::NodeId node) const {
  const store::View* store = context_.control.store();
  const store::Row<model::Node> row = store ? store->node(node) : nullptr;
  return "node " + (row ? row->shown_name() : node.str());
}

// Whether to send the client a log line that a node has supplied. The line's task must belong to
// that node and to the requested service. If this manager doesn't know the task, the line is
// dropped, because Docker's CLI fails on a line whose task it can't inspect. Live output is an
// exception: its task may be so new that this manager hasn't heard of it yet. So are the former tasks
// that skep's own clients ask for, from a node that has had some.
bool SubjectFeed::may_show(const TaskLine& line, bool is_live) const {
  const store::View* store = context_.control.store();
  const store::Row<model::Task> task = store ? store->task(line.task) : nullptr;
  if (task) return task->node == line.node && task->service == subject_.service;
  const auto asked = survey_.nodes.find(line.node);
  return is_live || !store || (asked != survey_.nodes.end() && asked->second.has_former);
}

void SubjectFeed::amend(TaskLine& line) {
  if (line.kind == TaskLine::Kind::problem) {
    line.time = context_.options.now();
    line.text = "skep: the logs are incomplete: " + model::printable(line.text);
  }
  if (secrets_) line.text = (*secrets_)(line.text);
  // Add a newline if the text lacks one. Otherwise another task's output could continue the same
  // line, but Docker's CLI needs each task's prefix at the start of a line.
  if (!line.text.ends_with('\n')) line.text += '\n';
}

class ServiceLogFeed final : public LogFeed {
 public:
  ServiceLogFeed(Context& context, const Request& request, LogFormat format,
                 LineOrigins::Style style)
      : context_(context),
        request_(request),
        format_(format),
        origins_(style),
        reports_missing_(style.kind != LineOrigins::Style::Kind::details &&
                         request.query_flag("missing")) {}

  // Each subject must be of another service.
  Answer send(std::vector<LogSubject> subjects, Exchange& exchange) {
    SKEP_CO_TRY_ASSIGN(const agent::LogQuery query,
                       parse_log_query(request_, context_.options.now()));
    SKEP_CO_TRY_ASSIGN(const LogSearch search, LogSearch::parse(request_));
    warns_in_lines_ = query.follow && !reports_missing_;
    if (query.follow && query.until)
      co_return fail(ErrorKind::invalid, "the logs of tasks can't be followed until a time");
    for (const LogSubject& subject : subjects) {
      SubjectFeed& feed =
          feeds_.try_emplace(subject.service, context_, request_, subject, query, search, missing_)
              .first->second;
      SKEP_CO_TRY(co_await feed.survey());
      SKEP_CO_TRY(feed.may_ask());
    }
    const bool begun = co_await exchange.begin_stream(200, format_.content_type());
    if (begun) co_await LogMerge::send(*this, exchange);
    co_return Response::sent();
  }

  asio::awaitable<bool> add_sources(LogMerge& merge) override {
    bool may_grow = false;
    for (auto& feed : feeds_) may_grow |= co_await feed.second.add_sources(merge);
    co_return may_grow;
  }
  void print(TaskLine& line, std::string* bytes) override {
    if (line.kind == TaskLine::Kind::history_end) {
      missing_.remove(line.text);  // the outage that is over, if any
    } else if (line.kind == TaskLine::Kind::problem && !warns_in_lines_) {
      missing_.add(line.text);
    } else {
      feeds_.at(line.service).amend(line);
      return format_.append(*bytes, line.kind != TaskLine::Kind::out,
                            origins_.prefix(context_.control.store(), format_, line), line.text);
    }
    if (reports_missing_) *bytes += format_.failure(missing_.text());
  }
  std::string ending() override {
    const std::string missing = missing_.text();
    return missing.empty() ? "" : format_.failure(missing);
  }

 private:
  Context& context_;
  const Request& request_;
  const LogFormat format_;
  LineOrigins origins_;
  const bool reports_missing_;
  bool warns_in_lines_ = false;
  MissingLogs missing_;
  std::map<model::ServiceId, SubjectFeed> feeds_;
};

// A subject, and the spec that it has.
using FoundSubject = std::pair<LogSubject, store::Row<model::ServiceSpec>>;

Result<FoundSubject> if_readable(const Request& request, LogSubject subject,
                                 store::Row<model::ServiceSpec> spec) {
  if (!spec) return fail(ErrorKind::internal, "the service's spec is missing");
  SKEP_TRY(model::may_manage(request.principal, spec->name));
  return FoundSubject(subject, std::move(spec));
}

Result<FoundSubject> service_subject(const store::View& store, const Request& request,
                                     const std::string& name) {
  SKEP_TRY_ASSIGN(const store::Row<model::Service> service, find_service(store, name));
  return if_readable(request, {service->id, model::TaskId(), request.query_flag("former")},
                     store.spec_of(*service));
}

Result<FoundSubject> task_subject(const store::View& store, const Request& request,
                                  const std::string& name) {
  SKEP_TRY_ASSIGN(const store::Row<model::Task> task, find_task(store, name));
  // The role `read` could check guesses of a secret, by having the program log them.
  const bool hides = request.query_flag("hide-secrets") && request.principal.role != Role::read;
  return if_readable(request, {.service = task->service, .task = task->id, .hides_secrets = hides},
                     store.spec_of(*task));
}

// The TTY setting in the subject's spec decides whether the output is framed, even for older tasks with another
// setting, because Docker's clients decide by that spec too.
template <auto kFind>
Answer send_docker_logs(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_CO_TRY_ASSIGN(const FoundSubject found, kFind(*store, request, request.parameter("id")));
  const LogFormat format(request, found.second->task.container);
  ServiceLogFeed feed(context, request, format, {});
  std::vector<LogSubject> subjects = {found.first};
  co_return co_await feed.send(std::move(subjects), exchange);
}

Answer send_named_logs(Context& context, const Request& request, Exchange& exchange) {
  using Kind = LineOrigins::Style::Kind;
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  std::vector<LogSubject> subjects;
  for (const std::string& name : request.query_values("of")) {
    Result<FoundSubject> found = service_subject(*store, request, name);
    if (!found && found.error().kind == ErrorKind::not_found)
      found = task_subject(*store, request, name);
    if (!found && found.error().kind == ErrorKind::not_found)
      co_return fail(ErrorKind::not_found,
                     "no such task or service: " + name + "; see `skep service ls`");
    SKEP_CO_TRY(found);
    if (std::ranges::count(subjects, found->first.service, &LogSubject::service) > 0)
      co_return fail(ErrorKind::invalid,
                     "query of: name each service, or one of its tasks, only once");
    subjects.push_back(found->first);
  }
  const std::string_view origin = request.query_value("origin");
  if (!model::is_among(origin, "names ids none"))
    co_return fail(ErrorKind::invalid, "query origin: expected names, ids or none");
  const LineOrigins::Style style{
      origin == "names" ? Kind::names
      : origin == "ids" ? Kind::ids
                        : Kind::none,
      model::parse_number<size_t>(request.query_value("id-digits")).value_or(0)};
  const LogFormat format(request, model::ContainerSpec());
  ServiceLogFeed feed(context, request, format, style);
  co_return co_await feed.send(std::move(subjects), exchange);
}

}  // namespace

const Routes kServiceLogRoutes = {
    {"GET", "/services/{id}/logs", &send_docker_logs<service_subject>, kStackRead, Fresh::required},
    {"GET", "/tasks/{id}/logs", &send_docker_logs<task_subject>, kStackRead, Fresh::required},
    {"GET", "/skep/v1/task-logs", &send_named_logs, kStackRead, Fresh::required},
};

}  // namespace skep::api
