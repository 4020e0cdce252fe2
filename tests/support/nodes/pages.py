#!/usr/bin/env python3
"""Runs the commands of a page of the manual word for word, and compares their output with what the page shows.

Commands stand in ```console blocks. The prompt "$ " means the reader's own shell, and "node2# " means root on that
machine. A command includes its continuation lines (a trailing backslash or a here-document), and must succeed.

The lines below a command are its output. If there are none, any output is accepted. Paste real output: the comparison
ignores the widths of columns, and whatever VOLATILE lists. A line "..." matches any number of lines, and "..." within a
line matches any text.

A comment on the line before a block, such as `<!-- test: eventually unordered -->`, gives it marks:

    eventually            the last command is repeated until its output matches
    fails                 the last command must fail
    unordered             the lines may come in any order, and name any node: the scheduler chooses
    file=NAME             the block, in any language, is written to that file
    c, cpp, gcc, clang    the block runs only if --with names the word

Commands between the lines `<!-- test: MARKS` and `-->` run too, but the reader doesn't see them. They set the scene, or
check what the text claims.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import dataclasses
import os
import pathlib
import re
import select
import shlex
import subprocess
import sys
import time

DOCS = pathlib.Path(__file__).resolve().parents[3] / "docs"
CHOICES = {"c", "cpp", "gcc", "clang"}
MARKS = CHOICES | {"eventually", "fails", "unordered"}
EVENTUALLY_S = 90
COMMAND_S = 300
# What differs from run to run, and the word that stands for it in a comparison.
VOLATILE = {
    r"SWMTKN-[\w-]+": "TOKEN",
    r"\d+% of \d+ +\d+% of [\d.]+\w+": "LOAD",  # the last columns of `node ls`, and the one before them
    r"(?<= )\d+\.\d+\.\d+(-rc\d+)?(?=$| +LOAD| +- )": "VERSION",
    r"\d{4}-\d\d-\d\d[T ][\d:.]+Z?": "TIME",
    r"(?i)(less than a|about an?|\d+) (second|minute|hour)s?\b|\b\d[\d.]* ?m?s\b": "DURATION",
    r"\b\d[\d.]*([kMG]?B| bytes)\b": "SIZE",
    r"\b([0-9a-f]{64}|[0-9a-z]{25}|[0-9a-z]{12})\b": "ID",
}
END = re.compile(rb"@@ended with (\d+)@@\n")
PROMPT = re.compile(r"(?:\$|(node\d|each)#) (.*)")
PARTS = re.compile(r"""^\#+\ (?P<heading>[^\n]*)
    | ^<!--\ test:(?P<hidden_marks>[^\n>]*)\n(?P<hidden>.*?)^-->
    | ^(?:<!--\ test:(?P<marks>[^\n]*)-->\n+)?```(?P<language>[^\n]*)\n(?P<body>.*?)^```""", re.M | re.S | re.X)


@dataclasses.dataclass
class Step:
    """One command of a page. `machine` is None for the reader's own shell."""
    place: str
    heading: str
    marks: set
    machine: str | None
    command: str
    output: list = dataclasses.field(default_factory=list)


def parse_block(body, place, heading, marks):
    steps, lines = [], iter(body.splitlines())
    for line in lines:
        if not (prompt := PROMPT.match(line)):
            assert steps, f"{place}: output without a command"
            steps[-1].output.append(line)
            continue
        machine, command = prompt.groups()
        document = re.search(r"(?<!<)<<-?\s*['\"]?(\w+)", command)
        while not command.endswith(f"\n{document[1]}") if document else command.endswith("\\"):
            command += "\n" + next(lines)
        steps.append(Step(place, heading, marks - {"eventually", "fails"}, machine, command))
    steps[-1].marks = marks
    return steps


def read(page, heading=None):
    """The steps of a page, whose path is relative to docs/. With `heading`, only those up to the next heading."""
    text, steps, current = (DOCS / page).read_text("utf-8"), [], ""
    for part in PARTS.finditer(text):
        line = 1 + text.count("\n", 0, part.start())
        place, current = f"{page}:{line}", part["heading"] or current
        marks = set((part["marks"] or part["hidden_marks"] or "").split())
        if file := re.fullmatch(r" file=(\S+) ", part["marks"] or ""):
            steps.append(Step(place, current, set(), None, f"printf %s {shlex.quote(part['body'])} >{file[1]}"))
        elif part["hidden"] or part["language"] == "console":
            assert marks <= MARKS, f"{place}: unknown marks {marks - MARKS}"
            steps += parse_block(part["hidden"] or part["body"], place, current, marks)
        else:
            assert not marks and " " not in (part["language"] or ""), f"{place}: marks go in a comment before a console block"
    steps = [step for step in steps if heading in (None, step.heading)]
    assert steps or not heading, f'{page} has no commands under "{heading}"'
    return steps


def line_matches(wanted, got):
    def levelled(line):
        for pattern, word in VOLATILE.items():
            line = re.sub(pattern, word, line)
        return " ".join(line.split())

    return any(re.fullmatch(".*".join(map(re.escape, form(wanted).split("..."))), form(got)) for form in (str, levelled))


def matches(wanted, got):
    """Whether the lines that were printed match those of the page, in their order."""
    if not wanted:
        return not got
    if wanted[0].strip() == "...":
        return any(matches(wanted[1:], got[skipped:]) for skipped in range(len(got) + 1))
    return bool(got) and line_matches(wanted[0], got[0]) and matches(wanted[1:], got[1:])


def matches_unordered(wanted, got):
    wanted, left = ([re.sub(r"\bnode\d\b", "NODE", line) for line in lines] for lines in (wanted, got))
    for line in wanted:
        if line != "...":
            if not (found := [one for one in left if line_matches(line, one)]):
                return False
            left.remove(found[0])
    return "..." in wanted or not left


class Shell:
    """Within `with`: one bash, which keeps its variables and its folder from one command to the next.

    `prefix` is put before `bash`, to start it somewhere else. Lines of output that match the regular expression `noise`
    aren't compared. `options` are subprocess.Popen's.
    """

    def __init__(self, *prefix, timeout_s=COMMAND_S, noise="(?!)", **options):
        self.timeout_s, self.noise = timeout_s, noise
        self.bash = subprocess.Popen([*prefix, "bash", "--noprofile", "--norc"], bufsize=0, stdin=subprocess.PIPE,
                                     stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with self.bash:
            self.bash.kill()

    def run(self, command):
        """Returns the exit status, and the lines that the command printed. Shows them as they come."""
        # Without the redirection, a command could read the line that follows it.
        self.bash.stdin.write(f"{{ {command}\n}} </dev/null 2>&1\necho \"@@ended with $?@@\"\n".encode())
        printed, deadline = b"", time.monotonic() + self.timeout_s
        while not (end := END.search(printed)):
            ready = select.select([self.bash.stdout], [], [], max(0, deadline - time.monotonic()))[0]
            more = ready and self.bash.stdout.read(65536)
            assert more, f"`{command}` {'ended the shell' if ready else 'took too long'}:\n{printed.decode(errors='replace')}"
            printed += more
            print(END.sub(b"", more).decode(errors="replace"), end="", flush=True)
        lines = printed[:end.start()].decode(errors="replace").rstrip().splitlines()
        return int(end[1]), [line for line in lines if not re.match(self.noise, line)]

    def follow(self, steps, replace=None):
        """Runs and checks the steps. A machine's prompt leads to that node of the playground.

        `replace` maps texts of the page, such as its example addresses, to those of the test.
        """
        for step in steps:
            texts = [step.command, *step.output]
            for old, new in (replace or {}).items():
                texts = [text.replace(old, str(new)) for text in texts]
            command, *output = texts
            if step.machine:
                command = f"skep playground exec {step.machine} -- bash -c {shlex.quote(command)}"
            self.check(step, command, output)

    def check(self, step, command, output):
        print(f"$ {command}", flush=True)
        deadline = time.monotonic() + (EVENTUALLY_S if "eventually" in step.marks else 0)
        compare = matches_unordered if "unordered" in step.marks else matches
        while True:
            status, printed = self.run(command)
            if (status != 0) == ("fails" in step.marks) and (not output or compare(output, printed)):
                return
            assert time.monotonic() < deadline, "\n".join(
                [f"{step.place}: `{command}` ended with {status}, and printed:", *printed, "The page shows:", *output])
            time.sleep(1)


def main():
    options = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    options.add_argument("page")
    options.add_argument("--with", dest="chosen", action="append", default=[], choices=sorted(CHOICES))
    action = options.add_mutually_exclusive_group(required=True)
    action.add_argument("--folder", help="follow the page in this folder, which is also HOME")
    action.add_argument("--list", metavar="HEADING", help='only print the commands under it, as "MACHINE COMMAND"')
    given = options.parse_args()
    steps = [step for step in read(given.page, given.list) if step.marks & CHOICES <= set(given.chosen)]
    if given.list:
        assert not any(step.output for step in steps), f"{given.page} shows output that nothing would compare"
        return print("\n".join(f"{step.machine} {step.command}" for step in steps))
    with Shell(cwd=given.folder, env=dict(os.environ, HOME=given.folder, LC_ALL="C.UTF-8")) as shell:
        shell.follow(steps)


if __name__ == "__main__":
    try:
        main()
    except AssertionError as error:
        sys.exit(str(error))
