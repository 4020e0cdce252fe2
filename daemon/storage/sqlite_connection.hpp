// RAII wrappers for SQLite connections and prepared statements, with errors as values. Independent
// of raft. One thread at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "core/base/result.hpp"

struct sqlite3;
struct sqlite3_stmt;

namespace skep::storage {

// A value that is bound as TEXT. SQLite never finds TEXT equal to a BLOB with the same bytes.
struct Text {
  std::string_view value;
};

// A prepared statement. Bound values are not copied and must stay valid until it has run.
class Statement {
 public:
  Statement() = default;

  // Positions count from 1.
  void bind(int position, uint64_t number);
  void bind(int position, std::string_view bytes);
  void bind(int position, Text text);

  // Returns true if a row is ready, false if there are no more. After an error or the last row, the
  // statement can be bound again.
  Result<bool> next();
  // Runs a statement that yields no rows.
  Status run();
  // Like run(), with `values` bound in order.
  template <class... Values>
  Status run_with(const Values&... values) {
    int position = 0;
    (bind(++position, values), ...);
    return run();
  }
  // Discards the remaining rows.
  void reset();

  // Columns of the current row, counted from 0. A view is valid until next() or reset().
  uint64_t number(int column) const;
  std::string_view bytes(int column) const;

 private:
  friend class Connection;
  struct Finalise {
    void operator()(sqlite3_stmt* statement) const;
  };
  std::unique_ptr<sqlite3_stmt, Finalise> statement_;
};

class Connection {
 public:
  // Opens or creates the file. `vfs` names a registered SQLite VFS; empty means the default.
  static Result<Connection> open(const std::string& path, const std::string& vfs = {});
  // Runs one or more statements without results.
  Status execute(const char* sql);
  Result<Statement> prepare(std::string_view sql);
  // Prepares and runs a statement that yields no rows, with `values` bound in order.
  template <class... Values>
  Status run(std::string_view sql, const Values&... values) {
    SKEP_TRY_ASSIGN(Statement statement, prepare(sql));
    return statement.run_with(values...);
  }
  // Whether the file has no tables yet. Errors: unimplemented if it has some, and its user_version
  // isn't `format`.
  Result<bool> needs_schema(uint64_t format);
  // Whether a transaction is open. Check it before a ROLLBACK: after a failed write, SQLite may
  // have ended the transaction by itself, and ROLLBACK would then fail.
  bool in_transaction() const;

  // Disables SQLite's automatic checkpoints, which swallow write and flush errors; only
  // checkpoint() runs one. The write-ahead log file is kept on close, so the next connection need
  // not grow it again.
  Status take_over_checkpoints();
  // Preallocates the first `bytes` of the open write-ahead log, without changing its size. SQLite
  // reuses that file and never shrinks it, so commits have this room on a full disk. The
  // alternative, a spare file that we delete when the disk is full, fails: the program that filled
  // the disk would take the freed space. Errors: exhausted, with the reason.
  Status reserve_log(int64_t bytes);
  // Pages in the write-ahead log after the last commit.
  int log_pages() const { return log_pages_ ? *log_pages_ : 0; }
  // Moves all pages of the write-ahead log into the database. Errors: conflict if another
  // connection is doing so.
  Status checkpoint();

 private:
  struct Close {
    void operator()(sqlite3* connection) const;
  };
  std::unique_ptr<int> log_pages_;  // SQLite has its address, so it outlives the connection
  std::unique_ptr<sqlite3, Close> connection_;
};

}  // namespace skep::storage
