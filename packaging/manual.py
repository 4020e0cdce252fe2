#!/usr/bin/env python3
"""manual.py BIN SHARE [EMULATOR...]: writes man pages and shell completions into the folder SHARE.

Both are generated from what the programs in BIN print for --help, so they can't disagree with them. Each command
gets a page, such as skep-service-create(1). The completions offer commands, options, and the names of the objects
that a command's usage line asks for.

SPDX-License-Identifier: Apache-2.0
"""
import gzip
import pathlib
import re
import subprocess
import sys
import textwrap

# For a word of a usage line, the command that lists its candidates.
LISTINGS = {
    "SERVICE": "service ls --format={{.Name}}",
    "STACK": "stack ls --format={{.Name}}",
    "NODE": "node ls --format={{.Hostname}}",
    "NETWORK": "network ls --format={{.Name}}",
    "VOLUME": "volume ls --format={{.Name}}",
    "CONTAINER": "ps --format={{.Names}}",
}

# Valid in both shells. Takes the words before the cursor, and sets three of its caller's variables.
LOOKUP = """_skep_lookup() {
  local word named=
  for word in skep "$@"; do
    case "$named$word" in
%s
      *) continue ;;
    esac
    named="$named$word "
  done
}
"""
BASH = """_skep() {
  local subcommands flags listing typed=${COMP_WORDS[COMP_CWORD]}
  _skep_lookup "${COMP_WORDS[@]:1:COMP_CWORD-1}"
  local candidates=$subcommands
  if [[ $typed == -* ]]; then
    candidates=$flags
  elif [[ $listing ]]; then
    # compgen expands its words, so only plain names may reach it.
    candidates=$(timeout 2 skep $listing 2>/dev/null | grep -x '[[:alnum:]_.-]*')
  fi
  mapfile -t COMPREPLY < <(compgen -W "$candidates" -- "$typed")
}
complete -o default -F _skep skep
"""
ZSH = """local subcommands flags listing
_skep_lookup "${(@)words[2,CURRENT-1]}"
if [[ $words[CURRENT] == -* ]]; then
  compadd -- ${=flags}
elif [[ -n $listing ]]; then
  compadd -- ${(f)"$(timeout 2 skep ${=listing} 2>/dev/null)"}
else
  compadd -- ${=subcommands} || _files
fi
"""


class Programs:
    """The programs in a folder. `emulator` is QEMU with its options, if they are for another architecture."""

    def __init__(self, folder, *emulator):
        self.folder, self.emulator = pathlib.Path(folder), emulator

    def output(self, program, *arguments):
        if self.emulator:
            return subprocess.check_output([*self.emulator, "-0", program, self.folder / program, *arguments], text=True)
        # The environment could change the defaults that the help shows.
        return subprocess.check_output([program, *arguments], executable=self.folder / program, text=True, env={})


class Help:
    """One command's help text. `commands` and `options` are lists of (name, description); `children` has each command's Help."""

    def __init__(self, programs, *words):
        self.words, self.text = words, programs.output(*words, "--help")
        self.usage = re.search(r"^Usage: +(.*)", self.text, re.M)[1]
        self.about = re.search(r"^(?!Usage:).+", self.text, re.M)[0]
        self.commands, self.options = self.rows("commands"), self.rows("options")
        self.examples = textwrap.dedent("".join(re.findall(r"^Examples:\n((?: .*\n|\n)+)", self.text, re.M))).strip()
        self.children = [Help(programs, *words, name) for name, _ in self.commands]

    def rows(self, heading):
        table = "".join(re.findall(rf"^[\w ]*{heading}:\n((?: .*\n)+)", self.text, re.M | re.I))
        lines = re.sub(r"\n {7,}", "  ", table).splitlines()  # joins wrapped descriptions
        # Where CLI11 prints the help, a default is "TEXT=x" or "TEXT [x]", depending on the library's version.
        lines = [re.sub(r"(TEXT|INT)(?:=| \[)([^\s\]]+)\]? +(.*)", r"\1  \3 (default \2)", line) for line in lines]
        return [(name, " ".join(about.split())) for name, _, about in (line.strip().partition("  ") for line in lines)]

    def walk(self):
        yield self
        for child in self.children:
            yield from child.walk()


def roff(text):
    return re.sub(r"^(?=[.'])", r"\\&", text.replace("\\", r"\e").replace("-", r"\-"), flags=re.M)


def write(path, data):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)


def write_page(share, command, section, more=()):
    name = "-".join(command.words)
    lines = [f'.TH {name.upper()} {section} "" skep', ".SH NAME", roff(f"{name} - {command.about}"),
             ".SH SYNOPSIS", roff(command.usage)]
    pages = [(f"{name}-{word}({section})", about) for word, about in command.commands]
    for heading, rows in ("COMMANDS", pages), ("OPTIONS", command.options):
        if rows:
            lines += [f".SH {heading}", *(f".TP\n\\fB{roff(term)}\\fR\n{roff(about)}" for term, about in rows)]
    lines += [".SH EXAMPLES", ".nf", roff(command.examples).replace("'", r"\(aq"), ".fi"]
    lines += [*more, ".SH SEE ALSO", "skep(1), skepd(8), /usr/share/doc/skep/index.md", ""]
    write(share / f"man/man{section}/{name}.{section}.gz", gzip.compress("\n".join(lines).encode(), mtime=0))


def completion_case(command):
    subcommands = " ".join(name for name, _ in command.commands)
    flags = " ".join(sorted({"--help", *re.findall(r"--[\w-]+", " ".join(name for name, _ in command.options))}))
    asked = [LISTINGS[word] for word in re.findall(r"[A-Z]+", command.usage) if word in LISTINGS]
    listing = asked[0] if asked and command.words[-1] != "create" else ""
    return f"      '{' '.join(command.words)}') subcommands='{subcommands}' flags='{flags}' listing='{listing}' ;;"


def main():
    programs, share = Programs(sys.argv[1], *sys.argv[3:]), pathlib.Path(sys.argv[2])
    commands = list(Help(programs, "skep").walk())
    for command in commands:
        write_page(share, command, 1)
    write_page(share, Help(programs, "skepd"), 8, [".SH CONFIGURATION", "The defaults of /etc/skep/skepd.toml:", ".PP", ".nf",
                                                   roff(programs.output("skepd", "--print-default-config")), ".fi"])
    lookup = LOOKUP % "\n".join(map(completion_case, commands))
    write(share / "bash-completion/completions/skep", (lookup + BASH).encode())
    write(share / "zsh/vendor-completions/_skep", ("#compdef skep\n" + lookup + ZSH).encode())


if __name__ == "__main__":
    main()
