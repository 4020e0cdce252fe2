// Tests which parts of untrusted text are escaped in the log.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/printable.hpp"

#include <unistd.h>

#include <catch2/catch.hpp>
#include <cstdio>

#include "daemon/base/log.hpp"

TEST_CASE("control characters and invalid UTF-8 are escaped, and other text is kept") {
  using skep::model::printable;
  const std::string harmless = "5 \u00b5s \u65e5 \U0001f41d \\n";
  CHECK(printable(harmless) == harmless);
  CHECK(printable(std::string("\r\n\0\x7f", 4)) == R"(\x0d\n\x00\x7f)");
  CHECK(printable("\xc2\x9b \xe2\x80\xa8") == R"(\xc2\x9b \xe2\x80\xa8)");
  CHECK(printable("\xc1\x81 \xff \xc3\n \xe6\x97") == R"(\xc1\x81 \xff \xc3\n \xe6\x97)");
}

TEST_CASE("a log message is always one line") {
  std::FILE* captured = std::tmpfile();
  REQUIRE(captured != nullptr);
  std::fflush(nullptr);
  const int out = dup(STDOUT_FILENO);
  const int err = dup(STDERR_FILENO);
  dup2(fileno(captured), STDOUT_FILENO);
  dup2(fileno(captured), STDERR_FILENO);
  skep::base::log_error("test", "first\nsecond");
  std::fflush(nullptr);
  dup2(out, STDOUT_FILENO);
  dup2(err, STDERR_FILENO);
  close(out);
  close(err);
  std::string text(256, '\0');
  std::rewind(captured);
  text.resize(std::fread(text.data(), 1, text.size(), captured));
  std::fclose(captured);
  CHECK(text.ends_with("first\\nsecond\n"));
}
