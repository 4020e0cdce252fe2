// Reads a container's log back: DATA_DIR/logs/CONTAINER/json.log and its rotated predecessors
// json.log.1 (newer) .. json.log.N (older), one JSON object per line with time, stream and log.
//
// Lines come oldest first. A file is known by its inode, because rotation renames it under the
// reader: the one after the file just read is the one with the next lower number than that inode
// has now, and when the inode is gone the oldest there is. A last line without its end is not given
// out before it is whole. Following waits for inotify, never polls.
//
// A line that was too long for one object stands there in pieces, all but the last with
// "partial": true. Here it is one again, with the time of its beginning, and counts as one. What is
// held for it is at most a mebibyte for each stream: a longer line (a gigabyte, say) is given out
// in pieces of that size, of which only the first `begins`. So a line comes when it is whole or
// that long, or when the log ends.
//
// The last lines are counted first and then read again, so that nobody has to hold them. Who doesn't
// follow gets what was there when it was asked for, and at most a chunk more.
//
// The surprise: a container's end isn't the end of its log; the process that writes it is a little
// behind. So a follower goes on until the file has no writer any more (a read lease tells), but not
// for long. Reading is cut into chunks with a turn of the loop after each.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <functional>
#include <string>

#include "core/model/result.hpp"
#include "daemon/agent/containers/containers.hpp"

namespace skep::agent {

struct LogSource {
  std::string folder;
  std::function<bool()> ended;  // asked on the loop: will nothing more be written?
  // Returns after the next change of what `ended` looks at.
  std::function<boost::asio::awaitable<void>()> change;
};

using LogSink = std::function<boost::asio::awaitable<bool>(const LogLine&)>;

// Errors: internal when a file that is there can't be read. No file at all is an empty log.
boost::asio::awaitable<Status> read_log(boost::asio::any_io_executor loop, LogSource source,
                                        LogQuery query, LogSink sink);

}  // namespace skep::agent
