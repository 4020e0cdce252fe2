// Tests argument parsing and its error messages.
// SPDX-License-Identifier: Apache-2.0
#include "cli/grammar/grammar.hpp"

#include <catch2/catch.hpp>

#include "sdk/os/process.hpp"

using namespace skep::cli;

namespace {

struct Seen {
  Strings positionals;
  Strings env;
  Strings colours;
  Strings given;
  std::optional<uint64_t> replicas;
  std::optional<std::string> format;
  bool all = false;
  bool quiet = false;
  std::optional<bool> tty;
  bool ran = false;
  int exit_code = -1;
};

Seen parse(Strings arguments) {
  Seen seen;
  Grammar grammar("skep", "test", "skep version 0");
  const Command run = grammar.root().command("run", "", "IMAGE [ARG...]");
  run.list("-e,--env", seen.env, "list", "");
  run.number("--replicas", seen.replicas, "");
  const auto note = [&](const Strings& words) -> skep::Result<int> {
    seen.positionals = words;
    seen.ran = true;
    return 0;
  };
  run.run(note);
  const Command list = grammar.root().group("service", "").command("ls", "", "[A [B]]");
  list.alias("list");
  list.flag("-a,--all", seen.all, "");
  list.flag("-q,--quiet", seen.quiet, "");
  list.text("-f,--format", seen.format, "string", "");
  list.flag("-t,--tty", seen.tty, "");
  list.list("--colour", seen.colours, "list", "", [](const std::string& colour) -> skep::Status {
    if (colour == "red") return {};
    return skep::fail(skep::ErrorKind::invalid, "no such colour");
  });
  list.unbuilt("--tree", "", "trees");
  list.unbuilt("--leaf", "list", "trees");
  list.run([&](const Strings& words) {
    seen.given = list.options_given();
    return note(words);
  });

  arguments.insert(arguments.begin(), "skep");
  seen.exit_code = grammar.parse_and_run(static_cast<int>(arguments.size()),
                                         skep::os::pointers_to(arguments).data());
  return seen;
}

}  // namespace

TEST_CASE("options end at the image, and later arguments go to the program") {
  const Seen seen = parse({"run", "-e", "A=1", "--env", "B=[2]", "image", "sh", "-c", "--env"});
  CHECK(seen.env == Strings{"A=1", "B=[2]"});
  CHECK(seen.positionals == Strings{"image", "sh", "-c", "--env"});
}

TEST_CASE("elsewhere options and arguments mix, and short flags combine") {
  const Seen seen = parse({"service", "ls", "x", "-aq", "--format", "{{.A}}", "ls"});
  CHECK(seen.positionals == Strings{"x", "ls"});
  CHECK((seen.all && seen.quiet));
  CHECK(seen.format == "{{.A}}");
}

TEST_CASE("an argument may have the name of a command") {
  CHECK(parse({"service", "list", "run", "service"}).positionals == Strings{"run", "service"});
}

TEST_CASE("the last occurrence of an option wins") {
  CHECK(parse({"run", "--replicas=2", "--replicas", "3", "i"}).replicas == 3U);
}

TEST_CASE("a flag accepts only a boolean value") {
  CHECK(parse({"service", "ls", "--tty"}).tty == true);
  CHECK(parse({"service", "ls", "--tty=false"}).tty == false);
  CHECK_FALSE(parse({"service", "ls"}).tty);
  CHECK_FALSE(parse({"service", "ls", "--all=0"}).all);
  CHECK(parse({"service", "ls", "--tty=maybe"}).exit_code == 125);
  CHECK(parse({"service", "ls", "--all=maybe"}).exit_code == 125);
}

TEST_CASE("a command knows which options were given, whatever their values") {
  CHECK(parse({"service", "ls", "-q", "--all=false", "x"}).given == Strings{"--all", "--quiet"});
  CHECK(parse({"service", "ls"}).given.empty());
}

TEST_CASE("an unimplemented option is recognised, and nothing runs") {
  for (const Strings& arguments :
       {Strings{"service", "ls", "--tree"}, Strings{"service", "ls", "--leaf", "a"},
        Strings{"service", "ls", "--leaf=a", "--leaf", "b", "x"}}) {
    const Seen seen = parse(arguments);
    CHECK(seen.exit_code == 1);
    CHECK_FALSE(seen.ran);
  }
}

TEST_CASE("wrong options exit with 125, wrong arguments with 1, and nothing runs") {
  for (const Strings& arguments :
       {Strings{"run", "--bogus", "i"}, Strings{"run", "--replicas", "x", "i"},
        Strings{"run", "--replicas", "-1", "i"}, Strings{"service", "ls", "-Z"},
        Strings{"service", "ls", "--format"},
        Strings{"service", "ls", "--colour", "red", "--colour", "blue"}}) {
    const Seen seen = parse(arguments);
    CHECK(seen.exit_code == 125);
    CHECK_FALSE(seen.ran);
  }
  for (const Strings& arguments : {Strings{"run"}, Strings{"service", "ls", "a", "b", "c"},
                                   Strings{"rnu"}, Strings{"service", "lss"}}) {
    const Seen seen = parse(arguments);
    CHECK(seen.exit_code == 1);
    CHECK_FALSE(seen.ran);
  }
}

TEST_CASE("a suggestion is offered only for a close match") {
  const Strings words = {"create", "inspect", "ls", "rm"};
  CHECK(nearest_word("creat", words) == "create");
  CHECK(nearest_word("inpsect", words) == "inspect");
  CHECK_FALSE(nearest_word("frobnicate", words));
}
