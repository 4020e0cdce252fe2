#!/usr/bin/env python3
"""Checks the project rules that can be automated. Prints FILE:LINE: RULE and exits with 1 on a violation.

It works on text, not a syntax tree. Rules that would need one are left to review, since a check with false positives
soon gets disabled. Layering (which module may include which) matters most; its table is `LAYERS`. Exceptions go in a
table here with their reason, never in the exempted file. Only files that git tracks or would track are checked.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import functools
import os
import re
import subprocess
import sys

from tidy_manual import Manual

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
FILE_LINES_MAX = 800
FUNCTION_LINES_MAX = 70
# A flat switch stays readable even when long, so it has a higher limit.
SWITCH_LINES_MAX = 200
HEADER_WORDS_MIN = 3

CPP = (".cpp", ".hpp", ".c", ".h")
WEB = (".ts", ".tsx", ".css")
HASH = (".sh", ".cmake", ".py", ".sed")  # and CMakeLists.txt, dev, .ci/run

# The standard headers that core/ may use: everything except files, threads, clocks and terminals.
CORE_STD = set("""algorithm any array bit bitset cassert cctype charconv chrono cmath compare concepts coroutine cstddef cstdint
cstdio cstdlib cstring deque exception expected format forward_list functional initializer_list iterator limits list
map memory numbers numeric optional queue random ranges ratio set source_location span stack stdexcept string
string_view system_error tuple type_traits typeinfo unordered_map unordered_set utility variant vector
version""".split())

LAYER_0 = "(base|templates|model|rules)/"
# (files, forbidden includes, reason)
LAYERS = [
    (r"(?!features/|tests/|(daemon|cli)/features\.cpp)", r"features/", "only a program's list of features may name one"),
    (r"(daemon|cli)/features\.cpp", r"features/(?!\w+/feature\.hpp)", "a list needs only each feature's feature.hpp"),
    (r"features/\w+/rules/", r"(compose|daemon|cli|sdk|lib|plugins|tests|skep)/|features/\w+/(?!rules/|feature\.hpp)",
     "a feature's rules are as pure as the core"),
    (r"features/\w+/daemon/", r"(cli|plugins|tests)/|features/\w+/(cli|job|companion)/|skep/", "this part of a feature belongs to skepd"),
    (r"features/\w+/(cli|job)/", r"(daemon|plugins|tests)/|features/\w+/daemon/", "this part of a feature is a client of skepd"),
    (r"features/\w+/companion/", r"(cli|plugins|tests)/|daemon/(?!base/)|features/\w+/(daemon|cli)/", "a companion works without skepd"),
    (r"features/\w+/feature\.hpp", r".", "the lists include this file, so it only declares the feature's parts"),
    (r"compose/", rf"(daemon|cli|sdk|lib|plugins|tests)/|core/(?!{LAYER_0})|fstream", "compose does no I/O, and knows only the model"),
    (r"core/", r"(compose|daemon|cli|sdk|lib|plugins|tests|skep)/", "core must not depend on higher layers"),
    (r"core/base/", r"core/(?!base/)", "core/base is the lowest layer"),
    (r"core/templates/", r"core/(?!base/|templates/)", "the template engine knows no object of the model"),
    (r"core/model/(?!codec/)", r"core/(?!base/|model/)", "the structs depend only on core/base"),
    (r"core/(rules|model/codec)/", rf"core/(?!{LAYER_0})", "the rules and the codec depend only on layer 0"),
    (r"core/(raft|store)/", rf"core/(?!{LAYER_0}|raft/|store/)", "raft and store may depend only on layer 0"),
    (r"core/raft/", r"core/store/", "raft carries bytes; it must not depend on the store"),
    (r"core/data/(adopt|changes|check|marks|owners|usage|where)\.", rf"core/(?!{LAYER_0}|store/|data/)|core/data/(holds|moves|operations)",
     "the scheduler uses this part of core/data"),
    (r"(?!core/data/)", r"core/data/holds\.hpp", "use core/data/operations.hpp"),
    (r"core/(?!planner/)", r"core/planner/", "core modules must not depend on the planner"),
    (r"core/(?!planner/|requests/)", r"core/requests/", "of the core, only the planner may depend on the requests"),
    (r"daemon/", r"(cli|plugins|tests)/", "daemon must not depend on higher layers"),
    (r"daemon/(?!drivers/)", r"skep/(abi|runtime|network|lb|volume|cpp)", "only daemon/drivers may use the ABI"),
    (r"daemon/dns/", rf"core/(?!{LAYER_0})|daemon/(?!dns/|base/)", "the resolver gets its data only from the agent"),
    (r"daemon/dns/(records|name_table|answer)\.", r"boost/|daemon/(?!dns/(records|name_table|answer)\.)",
     "names and answers do no I/O"),
    (r"daemon/(?!dns/|api/skep/net_trace\.cpp)", r"daemon/dns/(?!(resolver|records)\.hpp)",
     "skepd uses the resolver through resolver.hpp"),
    (r"daemon/pki/", r"daemon/(?!pki/|base/)", "certificates know nothing of connections"),
    (r"daemon/image_store/", r"daemon/(agent|api|manager|membership)/", "the image store doesn't know the node's role"),
    (r"daemon/ports/", rf"core/(?!{LAYER_0})|daemon/(?!ports/|base/)", "reservations get their data only from the agent"),
    (r"daemon/agent/(?!agent\.|tasks/)", r"daemon/agent/(agent\.|tasks/|node_resources\.)",
     "the agent and its task controllers use the rest of the module, not the reverse"),
    (r"daemon/agent/lifecycle/", r"daemon/agent/assignments\.", "a container doesn't know who owns it"),
    (r"daemon/agent/images/", r"daemon/agent/(?!images/)\w+/", "images use no other folder of the agent"),
    (r"daemon/agent/volumes/", r"daemon/agent/(?!volumes/|containers/containers\.)\w+/",
     "of the agent's other folders, volumes use only containers.hpp"),
    (r"daemon/agent/containers/", r"daemon/agent/(?!containers/|images/image_config\.|standalone/standalone_spec\.)\w+/",
     "of the agent's other folders, containers use only an image's configuration and a standalone container's record"),
    (r"daemon/agent/networks/", r"daemon/agent/(?!networks/|containers/containers\.)\w+/",
     "of the agent's other folders, networks use only containers.hpp"),
    (r"daemon/agent/networks/cluster/", r"daemon/agent/networks/container/",
     "sandboxes use the cluster's networks, not the reverse"),
    (r"daemon/agent/session/", r"daemon/drivers/|daemon/agent/(?!session/|assignments\.)",
     "the session shares only assignments.hpp with the agent"),
    (r"cli/", r"(plugins|tests)/", "the command line must not depend on plugins or tests"),
    (r"sdk/(include|examples)/", r"sdk/", "the promised part of the SDK stands alone"),
    (r"(plugins|sdk)/", r"(core|compose|daemon|cli|features|lib|tests)/", "drivers and the SDK may depend only on the SDK"),
    (r"sdk/os/", r"skep/|sdk/(?!os/)", "the toolbox is part of every driver"),
    (r"lib/", r"core/(?!base/(result|expected)\.hpp)|(compose|daemon|cli|features|tests)/",
     "driver hosts and skep-archive may depend only on the SDK and the project's error type"),
    (r"(sdk|lib)/", r"plugins/", "the SDK and its hosts must not depend on a driver"),
]

# Headers that may pull in a heavy library, with the reason.
HEAVY = re.compile(r"nlohmann/json\.hpp|boost/beast|spdlog/|grpc")
HEAVY_ALLOWED = {
    "cmake/common_templates.hpp": "only part of precompiled headers",
    "sdk/include/skep/cpp/driver.hpp": "header-only for authors; in skepd only drivers/client.cpp includes it",
    "lib/conformance/outcome.hpp": "only cases include it, and they need JSON; other code uses kit.hpp",
    "daemon/api/docker_json/field_table.hpp": "templates over JSON, used inside that folder only",
    "features/fence/messages.hpp": "the messages between that feature's adapters",
    "features/standby/daemon/wire.hpp": "the messages between that feature's two adapters",
    "features/backup/json.hpp": "templates over JSON, used by that feature's adapters only",
}

# Files that may use the JSON library's parser. They read what skep or its user has written on the same machine.
OWN_JSON = "|".join([
    r"daemon/(agent/agent_db|agent/copies/node_copies|membership/address_book)\.cpp",
    r"cli/(playground/\w+|plugin/console_line|client/registry_login)\.cpp",
    r"plugins/runtime-containerd/(\w+/main|container_create|containers|exec|record|seccomp_default)\.cpp",
    r"plugins/(volume-local/folders|volume-rexray/records)\.cpp"])

# (pattern, where it is forbidden, exceptions, message)
EVERYWHERE = r""
HEADERS = r".*\.(hpp|h)$"
PURE = r"core/|features/\w+/rules/"
DAEMON = r"daemon/|features/\w+/daemon/"
# The C++ that must use sdk/os. The archiver and the conformance kit confine processes in ways of their own.
TOOLBOX_USERS = r"(core|compose|cli|daemon|plugins|features|lib/host|sdk/net)/.*pp$"
# The C++ of the client, which also runs on macOS. Only the last tier compiles it for that.
CLIENT = r"cli/(?!playground/|plugin/|linux_tools\.cpp)|features/\w+/cli/|sdk/os/(?!linux/|platform\.)"
BY_HOST_NAME = "only core/data/adopt.cpp matches data by a host name"
FORBIDDEN_CODE = [
    (r"\b((signal|pid|mem|event|timer)fd|pipe2|accept4|SOCK_CLOEXEC|O_TMPFILE|TEMP_FAILURE_RETRY|__APPLE__|__linux__)", CLIENT, None,
     "the client uses only calls that Linux and macOS share: see sdk/os/platform.hpp"),
    (r"\b(posix_spawnp?|v?fork|popen)\(", TOOLBOX_USERS, None, "start processes with sdk/os/process.hpp"),
    (r"\b(setns|unshare)\([^;|]*CLONE_NEWNET\)", TOOLBOX_USERS, None, "use sdk/os/linux/namespaces.hpp"),
    (r"\b(ofstream|rdbuf|istreambuf_iterator)\b", TOOLBOX_USERS, None, "read and write whole files with sdk/os/files.hpp"),
    # The forwarder of logs connects to all families in one way.
    (r"\bsockaddr_un \w", TOOLBOX_USERS, r".*/log_forward/link\.cpp", "use sdk/os/sockets.hpp"),
    # The two exceptions beside text.hpp tell a number that is too large from other text.
    (r"\bfrom_chars\(", TOOLBOX_USERS, r"core/(base/text\.hpp|(rules/generic_resources|templates/functions)\.cpp)",
     "use parse_number() of core/base/text.hpp, or in a driver of sdk/os/text.hpp"),
    (r"\b(put|erase)_data\(", EVERYWHERE, r"core/data/changes\.cpp|core/store/draft\.|tests/",
     "only core/data/changes.cpp writes data and claims"),
    # A node's own name is `description.hostname`. Any other `hostname` is the copy in a row about data.
    (r"(?<!description)(?<!container)(\.|->)hostname\s+[!=]=|[!=]=\s+[\w.>()-]*(?<!description)(?<!container)(\.|->)hostname\b(?![.(])",
     r"core/|daemon/|features/\w+/(rules|daemon|job)/", r"core/data/adopt\.cpp", BY_HOST_NAME),
    (r"\b(nodes_by_name|data_host_tag)\(", r"core/(?!store/|requests/node_claims)|features/|daemon/api/skep/(volume|stack)_",
     r"core/data/adopt\.cpp", BY_HOST_NAME),
    (r"[sS]tandby", r"core/(scheduler|planner|orchestrator|update)/", None,
     "the core knows a standby only as a copy of data: see core/data/where.hpp"),
    (r"\busing namespace\b", HEADERS, None, "`using namespace` in a header"),
    (r"\bstd::w?regex\b|#include <regex>", EVERYWHERE, None, "std::regex: slow, and it overflows the stack"),
    # The SDK's names are part of the contract with authors of drivers.
    (r"\bconstexpr\s[^=(;{]*[\s&*](?!k[A-Z]|operator)[a-z]\w*(\[\w*\])?\s*[={]", EVERYWHERE, r"sdk/(include|examples)/|lib/abi/",
     "name a constant kCamelCase"),
    (r"\bspdlog(::|/)", EVERYWHERE, r"daemon/base/log\.cpp|tests/", "log through daemon/base/log.hpp"),
    # Storage has its own seam to the file system, for tests that lose unsynced writes.
    (r"\b(create_director(y|ies)|mkdir(at)?)\(", DAEMON, r"daemon/(base/folders|storage/file_system)\.cpp",
     "make folders with base::make_folder, which states their mode"),
    # A raw string literal is blank here, and may be parsed.
    (r"[jJ]son::(parse|sax_parse|accept)\((?!\s*\))", r"(daemon|cli|features|plugins)/", OWN_JSON,
     "it has no bounds: use parse_json() of sdk/os/json.hpp"),
    (r"<boost/asio\.hpp>", EVERYWHERE, None, "include only the Asio headers you need"),
    (r"\basio::detached\b", DAEMON, None, "it drops exceptions: use async::spawn"),
    (r"(\.|->)detach\(\)", EVERYWHERE, None, "a detached thread"),
    (r"\bsystem_clock\b", EVERYWHERE,
     # gRPC's alarms accept no other clock.
     r"daemon/base/clock\.cpp|cli/clock\.cpp|plugins/runtime-containerd/rpc\.cpp|tests/",
     "wall time comes from the clock adapter"),
    (r"\bsteady_clock\b", DAEMON, r"daemon/base/clock\.", "time comes from daemon/base/clock.hpp"),
    (r"\b(class|struct)\s+\w+(Manager|Helper|Helpers|Util|Utils)\b", EVERYWHERE, None, "the name is too vague"),
    (r"\bcatch \(\.\.\.\) \{\s*\}", EVERYWHERE, None, "a swallowed exception"),
    (r"\b(steady_clock|random_device|getenv|this_thread)\b\s*(::|\(|\{)|\btime\s*\(", PURE, None,
     "core takes time and randomness as arguments"),
    (r"\bstd::(thread|mutex|jthread|atomic|ifstream|ofstream|filesystem)\b", PURE, None, "core does no I/O"),
    (r"\b(WARN|SKIP|SUCCEED)\(", r"tests/", None, "a test that can't check calls skip() of tests/unit/skip.hpp"),
    (r"^\s*(throw|try)\b", PURE, r"core/(model/codec|raft/codec|store/.*codec)", "core has no exceptions"),
]
# (pattern, exceptions, message), for the page. Comments count too.
FORBIDDEN_WEB = [
    (r"[iI]nnerHTML|outerHTML|insertAdjacentHTML|document\.write|srcdoc|\beval\(", None,
     "logs, labels and names are hostile: render them as text"),
    (r"document\.cookie|localStorage", r"web/src/api/visits\.ts", "the login is kept in sessionStorage only"),
    (r"https?://", None, "the page loads nothing from elsewhere"),
    (r"(: |\bas |<)any\b(?! \w)|@ts-(ignore|nocheck)", None, "give it a type"),
    (r"\bfetch\(|new WebSocket", r"web/src/api/", "requests go through web/src/api"),
]
FORBIDDEN_TEXT = [
    (r"\b(TODO|FIXME)\b(?!\(#\d+\))", "without an issue number"),
    (r"/(?<![\w./-]/)(work|root|home)/\w", "a machine-specific path"),
]

# The numbers in docs/internals/raft-traps.md. A test cites one as "trap 7" and says which guard makes it pass.
TRAPS = range(1, 36)
TRAPS_WITHOUT_TEST = {
    15: "lease-based reads are not implemented",
}

DEFINE_SKIP = ("tests/unit/skip.hpp", "tests/integration/lb_ebpf/cluster.py")

findings = []


def report(path, line, text):
    findings.append(f"{path}:{line}: {text}")


def tracked_files():
    listed = subprocess.run(["git", "-C", ROOT, "ls-files", "-z", "--cached", "--others", "--exclude-standard"],
                            capture_output=True, check=True).stdout.decode()
    paths = []
    for path in sorted(set(listed.split("\0"))):
        # Reading each file now keeps its text, in case it is deleted while the checks run.
        with contextlib.suppress(FileNotFoundError):
            if os.path.isfile(os.path.join(ROOT, path)):
                read(path)
                paths.append(path)
    return paths


@functools.cache
def read(path):
    with open(os.path.join(ROOT, path), encoding="utf-8", errors="replace") as file:
        return file.read()


MANUAL = Manual(ROOT, read, report)


def line_at(text, index):
    return text.count("\n", 0, index) + 1


def matches(pattern, text):
    """Like re.finditer. A pattern that begins with a word boundary is slow, so a search without it comes first."""
    return re.finditer(pattern, text, re.M) if re.search(pattern.removeprefix(r"\b"), text, re.M) else ()


# ---- minimal C++ parsing ---------------------------------------------------------------------------------

TOKEN = re.compile(
    r'//[^\n]*|/\*.*?\*/|R"([^\s()\\]{0,16})\(.*?\)\1"|"(?:\\.|[^"\\\n])*"|(?<![0-9A-Fa-f])\'(?:\\.|[^\'\\\n])+\'',
    re.S)


@functools.cache
def code_only(path):
    """The text with comments and literals blanked, line for line. Includes keep their names."""
    def blank(match):
        kept = match[0][0] if match[0][0] in "\"'" else ""
        return kept + "\n".join(" " * len(line) for line in match[0][len(kept):].split("\n"))
    lines = []
    for line in TOKEN.sub(blank, read(path)).split("\n"):
        lines.append("" if line.lstrip().startswith("#") else line)
    return "\n".join(lines)


def functions(text):
    """(first line, last line, body) of each function that is not inside another."""
    stack, head, head_start, end, inside = [], "", 0, 0, False
    for found in re.finditer(r"[{};]", text):
        before, index, end = text[end:found.start()], found.start(), found.end()
        if head:
            head += before
        elif head := before.lstrip():
            head_start = index - len(head)
        kind = None
        if found[0] == "{":
            kind = "other" if inside else classify(head)
            inside = inside or kind == "function"
            stack.append((kind, head_start, index))
        elif found[0] == "}" and stack:
            kind, first, start = stack.pop()
            if kind == "function":
                inside = False
                yield line_at(text, first), line_at(text, index), text[start:index]
        if kind != "initializer":
            head = ""


def classify(head):
    head = re.sub(r"\s+", " ", head).strip()
    if re.search(r"\b(namespace|class|struct|union|enum|extern)\b", head) and not head.endswith(")"):
        return "scope"
    if re.search(r"\)\s*(noexcept)?\s*:.*[\w>]$", head) or head.startswith(","):
        return "initializer"
    if re.search(r"\)( const| noexcept| override| final| mutable| ->[^;]*|&)*$", head) or re.search(r"\) ?:.*\)$", head):
        return "function"
    return "scope" if not head or head.startswith('extern "') else "other"


def is_flat_switch(body):
    found = re.search(r"\bswitch \(", body)
    if not found:
        return False
    opened = body.index("{", found.start())
    depth = 0
    for index in range(opened, len(body)):
        depth += {"{": 1, "}": -1}.get(body[index], 0)
        if depth == 0:
            return body.count("\n", opened, index) > 0.6 * body.count("\n")
    return False


def check_functions(path):
    for first, last, body in functions(code_only(path)):
        length = last - first + 1
        limit = SWITCH_LINES_MAX if length > FUNCTION_LINES_MAX and is_flat_switch(body) else FUNCTION_LINES_MAX
        if length > limit:
            report(path, first, f"a function of {length} lines; at most {limit}")


def includes(path):
    for number, line in enumerate(read(path).split("\n"), 1):
        if "#" in line and (found := re.match(r'\s*#\s*include\s+([<"])([^>"]+)[>"]', line)):
            yield number, found[1] == "<", found[2]


def check_includes(path):
    for number, angled, name in includes(path):
        if ".." in name.split("/"):
            report(path, number, f"includes {name}: name a header from the root, so that the layers can be checked")
        for files, forbidden, why in LAYERS:
            if re.match(files, path) and re.match(forbidden, name):
                report(path, number, f"includes {name}: {why}")
        if re.match(r"(?!tests/)" + HEADERS, path) and HEAVY.search(name) and path not in HEAVY_ALLOWED:
            report(path, number, f"{name} in a header: use a forward declaration, and include it in one adapter")
        if (feature := re.match(r"features/\w+/", path)) and name.startswith("features/") and not name.startswith(feature[0]):
            report(path, number, f"includes {name}: a feature must not depend on another")
        if re.match(PURE, path):
            check_core_include(path, number, angled, name)


def check_core_include(path, number, angled, name):
    if name.endswith(".pb.h") or name.startswith("google/protobuf"):
        if not re.match(r"core/(model/codec/|raft/codec/|store/.*codec)|features/\w+/rules/requests\.cpp", path):
            report(path, number, f"{name}: protobuf is allowed only in codecs, such as a feature's rules/requests.cpp")
    elif name.startswith("tl/"):
        if path != "core/base/expected.hpp":
            report(path, number, f"{name}: use core/base/expected.hpp")
    elif name.startswith("utf8cpp/"):
        if path != "core/base/text_file.cpp":
            report(path, number, f"{name}: use core/base/text_file.hpp")
    elif name.startswith("boost/url/"):
        if path != "core/base/url.cpp":
            report(path, number, f"{name}: use core/base/url.hpp")
    elif angled and name not in CORE_STD and name != "fmt/core.h":
        report(path, number, f"<{name}> in pure code: only standard headers without I/O are allowed")


SLEEP = re.compile(r"\b(sleep_for|sleep_until|usleep)\s*\(|::sleep\(")
LOOP = re.compile(r"\b(while|for|do|until)\b")
LOOP_LINES = 8
# Sleeps that guess no time, with the reason.
SLEEPS_ALLOWED = {
    "sleep_for(regular - base::mono_time())": "a health check's interval",
    "sleep_for(base::until_next(options_.disk_period))": "the period of a loop that is longer than LOOP_LINES",
    "sleep_for(kConfirmPause)": "drift counts only if a second check, after this pause, finds it too",
    "sleep_for(backoff)": "the pause before a retry, whose loop is the caller's",
    "sleep_for(kSlowAnswer)": "a test's fake server is slow on purpose",
}


def check_sleeps(path):
    """Sleeping between polls is fine; sleeping for a guessed time hides a race."""
    if str(path) == "daemon/base/async/sleep.hpp":  # defines sleep_for; its callers are checked
        return
    lines = code_only(path).split("\n")
    for number, line in enumerate(lines, 1):
        if "sleep" not in line or not SLEEP.search(line) or any(allowed in line for allowed in SLEEPS_ALLOWED):
            continue
        if not any(map(LOOP.search, lines[max(0, number - LOOP_LINES):number])):
            report(path, number, f"{line.strip()}: a sleep outside a polling loop")


def check_skips(path):
    """A test that can't run here must be counted as skipped, not as passed."""
    text = read(path)
    patterns = [r"\.skipTest\(|@unittest\.skip"] if path.endswith(".py") else [
        r'"(SKIP|MISSING):',
        # A return from a case, not from a lambda in it, before the first assertion.
        r"^TEST_CASE(?:(?!\n\}|CHECK|REQUIRE)[\s\S])*?\n  (if [^\n]*\) |  |)return;(?=\n  \S|\n\n|\n#|  //)(?!\n  \}[;)])"]
    for pattern in patterns:
        for found in re.finditer(pattern, text, re.M):
            report(path, line_at(text, found.end()), "call skip(), so that the test counts as skipped")


def check_words(path):
    text = code_only(path)
    for pattern, where, allowed, why in FORBIDDEN_CODE:
        if not re.match(where, path) or (allowed and re.match(allowed, path)):
            continue
        source = read(path) if "#include" in pattern or "<boost" in pattern else text
        for found in matches(pattern, source):
            report(path, line_at(source, found.start()), f"{found[0].strip()}: {why}")


# The adapters of sources that give only text. Each turns that text into types.
FOREIGN_TEXT = {
    "features/backup/job/restic.cpp": "restic",
    "cli/client/http.cpp": "dockerd",
    "cli/client/registry_login.cpp": "Docker's credential helpers",
    "cli/client/ssh.cpp": "ssh",
    "compose/folder_trees.cpp": "the contents of a project's files",
    "compose/relative_binds.cpp": "the contents of a project's files",
    "core/model/codec/early.cpp": "the errors of tasks, as skep stored them before 1.0.0",
    "features/https/daemon/acme.cpp": "uacme",
    "lib/host/instance.cpp": "the dynamic linker",
    "plugins/lb-ipvs/rules.cpp": "nft",
    "plugins/net-bridge/firewall.cpp": "nft",
    "plugins/net-bridge/host_firewalls.cpp": "nft",
    "plugins/net-bridge/input_rules.cpp": "nft and iptables",
    "plugins/runtime-containerd/registry_client.cpp": "libcurl",
    "plugins/runtime-containerd/text.cpp": "containerd, runc and crun",
    "plugins/volume-rbd/ceph.cpp": "Ceph's programs",
}
# Lines that search a message but decide nothing, with the reason.
SEARCHES_ALLOWED = {
    "if (text.starts_with(part)) text.remove_prefix(part.size());": "shortens the path of a field for display",
    'if (output && output->find("ead-only file system") != std::string::npos && has_files(task))':
        "adds a hint below the output of a user's program",
}
# The conformance kit is a test: it checks that a driver's messages name what is wrong.
MESSAGE_READERS = r"(core|compose|daemon|cli|features|plugins|sdk|web|lib/(?!conformance/))"
MESSAGE = (r"""\b(?:\w+_)?(?:message|error|reason|why|problem|failure|warning|what)\b(?:\(\))?"""
           r"""|\bcondition_text\([^;()]*\)|/(?:Err|Error|Message|Problem|Why)"\)""")
SEARCH = r"(?:\.|->)(?:starts_with|ends_with|r?find|contains|compare)\("
CONSTANT = r"""(?:"[^"\n]+"|\b(?:\w+::)*k[A-Z]\w*)"""
WORDS = r'"[^"\n]*[A-Za-z]{2} [A-Za-z][^"\n]*"'
WEB_MESSAGE = r"\b(?:Err|[Ee]rror|[Mm]essage|Problem|Why|What)\b"


def ways_to_read_a_message(path, text):
    """Patterns for the usual ways. They can't find all, so a reviewer must still ask."""
    if path.endswith(WEB):
        return [rf"""{WEB_MESSAGE}\??(?:\.(?:includes|startsWith|endsWith|match)\(| [!=]== "[^"])""",
                rf"\.test\([\w.?]*{WEB_MESSAGE}"]
    names = [MESSAGE, *[r"(?:\.|->)text\b"] * bool(re.search("ConditionKind|TaskCondition", text))]
    names += [rf"\b{copy}\b" for copy in re.findall(rf"(?:string|string_view|auto)&? (\w+) = \S*(?:{'|'.join(names)});", text)]
    message = f"(?:{'|'.join(names)})"
    return [rf"""{message}\)?{SEARCH}(?!'|"\W+")""",  # a search for punctuation only shortens a message for display
            rf"{message}\s*[!=]=\s*{CONSTANT}", rf"{CONSTANT}\s*[!=]=\s*[\w.>()-]*?{message}(?![.(])",
            rf"\b(?:contains|is_among|PartialMatch|FullMatch)\((?:[^;()]|\([^;()]*\))*?{message}[,)]",
            rf"(?:{SEARCH}|\bcontains\(\w+, |[!=]=\s*){WORDS}"]


def check_messages(path):
    """Messages may be reworded in any version, so no decision may depend on their words."""
    if path in FOREIGN_TEXT or not re.match(MESSAGE_READERS, path):
        return
    text = re.sub(r"(?m)^ *//.*|  // .*", "", read(path))
    for found in re.finditer("|".join(ways_to_read_a_message(path, text)), text):
        line = line_at(text, found.start())
        if text.split("\n")[line - 1].strip() not in SEARCHES_ALLOWED:
            report(path, line, f"{found[0]}: reads a message; give it a type, such as an ErrorReason or a task's condition")


def check_web(path):
    text = read(path)
    for pattern, allowed, why in FORBIDDEN_WEB:
        if not (allowed and re.match(allowed, path)):
            for found in re.finditer(pattern, text):
                report(path, line_at(text, found.start()), f"{found[0]}: {why}")


# ---- units -----------------------------------------------------------------------------------------------

# clang-format puts these at the start of a line. Only what two files could define differently is looked for.
LOCAL_TYPE = re.compile(r"(?:class|struct|enum class|enum|union) (\w+)(?! *;)|using (\w+) = (.*);")
LOCAL_FUNCTION = re.compile(r"(?!return|static_assert|TEST_CASE)[\w:<>,&*\[\] ]+[ &*](\w+)\(([^;{]*)\)[^;{]*\{")
LOCAL_VALUE = re.compile(r"(?:static |inline |thread_local )*(?:constexpr|const|std::\w+|int|bool)\b[^;({=]*?[ &*](\w+)(?:\[\w*\])?(?: =|\{|;)")


def local_names(path):
    """(line, name, kind) of each definition in an unnamed namespace."""
    code, unnamed = code_only(path).split("\n"), False
    for number, line in enumerate(read(path).split("\n"), 1):
        if line in ("namespace {", "}  // namespace"):
            unnamed = line == "namespace {"
        elif unnamed and re.match(r"\w", line):
            rest = "\n".join(code[number - 1:number + 9])
            if found := LOCAL_TYPE.match(rest):
                yield number, found[1] or found[2], found[3] or "type"
            elif found := LOCAL_FUNCTION.match(rest):
                yield number, found[1], parameter_types(found[2])
            elif found := LOCAL_VALUE.match(rest):
                yield number, found[1], "value"


def parameter_types(text):
    text = re.sub(r"<[^()]*>|\bconst\b|=[^,]*|\s+(?=[&*])", "", text)
    return tuple(re.sub(r"(\w)[ &]+\w+$", r"\1", " ".join(part.split())).strip("& ") for part in text.split(","))


def may_overload(one, other):
    """Overloads must be distinguishable: by argument count, by our own types, or by a pointer."""
    if not (isinstance(one, tuple) and isinstance(other, tuple)):
        return one == other and one not in ("type", "value")  # the same alias
    ours = re.compile(r"(.*::)?[A-Z]\w+")
    return len(one) != len(other) or any(
        a != b and (ours.match(a) and ours.match(b) or ("*" in a) != ("*" in b)) for a, b in zip(one, other))


def module_of(path):
    """The nearest folder with a CMakeLists.txt, or a feature's part."""
    folder = os.path.dirname(path)
    if path.startswith("features/"):
        return folder
    return folder if os.path.exists(os.path.join(ROOT, folder, "CMakeLists.txt")) else module_of(folder)


def check_units(paths):
    """A first build compiles a module's files together (cmake/units.cmake), which merges their unnamed namespaces."""
    seen = {}
    for path in paths:
        if path.endswith(".cpp") and not re.match(r"tests/(?!unit/|integration/|sim/)|sdk/examples/", path):
            scope = module_of(path), *re.findall(r"^namespace ([\w:]+)", read(path), re.M)[:1]
            for line, name, what in local_names(path):
                others = seen.setdefault((scope, name), [])
                for other, before in others:
                    if other != path and not may_overload(what, before):
                        report(path, line, f"{name} is also in the unnamed namespace of {other}")
                        break
                others.append((path, what))


# ---- headers ---------------------------------------------------------------------------------------------

def leading_comment(path):
    text = read(path)
    text = re.sub(r"\A#!.*\n", "", text)
    if path.endswith(".py"):
        found = re.match(r'\s*"""(.*?)"""', text, re.S)
    elif path.endswith(CPP + WEB + (".proto",)):
        found = re.match(r"\s*((?://[^\n]*\n\s*?)+|/\*.*?\*/)", text, re.S)
    else:
        found = re.match(r"((?:#[^\n]*\n)+)", text)
    return found[1] if found else ""


def check_header(path):
    marks = re.findall(r"^.*SPDX-" + "License-Identifier:.*$", read(path), re.M)
    if len(marks) != 1:
        report(path, 1, f"{len(marks)} SPDX lines; expected one")
    elif not re.match(r"\W*SPDX-\S+ Apache-2\.0(\s*\*/)?$|\W*SPDX-\S+ \(GPL-2\.0 OR BSD", marks[0]):
        report(path, 1, "the SPDX mark needs a line of its own")
    header = leading_comment(path)
    prose = re.sub(r"SPDX-\S+ \S+", "", header)
    if len(re.findall(r"[A-Za-z]{2,}", prose)) < HEADER_WORDS_MIN:
        report(path, 1, "missing a header comment that describes the file")
    if re.search(r"\bCopyright\b|\bAuthor:|\(c\)", header):
        report(path, 1, "a header must not name an author or date")


def check_guard(path):
    if path.endswith(".hpp") and not re.search(r"^#pragma once$", read(path), re.M):
        report(path, 1, "no #pragma once")


# ---- protobuf --------------------------------------------------------------------------------------------

# These mirror a third party's field numbers and are documented upstream.
PROTO_FOREIGN = {"plugins/runtime-containerd/proto/cri.proto", "plugins/volume-csi/csi.proto"}
PROTO_FIELD = re.compile(r"^\s*(repeated |optional )?[\w.]+ \w+ = \d+( \[[^\]]*\])?;")


def check_proto(path):
    """A field needs a comment after it, above it or above its group. A small message's own comment is enough."""
    covered = in_message = False
    lines = read(path).split("\n")
    for number, line in enumerate(lines, 1):
        if re.search(r"\bmap\s*<", line.split("//")[0]):
            report(path, number, "map<> serialises in random order: use a repeated message")
        stripped = line.strip()
        if stripped.startswith("//"):
            covered = True
        elif re.match(r"(message|oneof|enum) \w+ \{", stripped):
            in_message = True
            end = next((i for i in range(number, len(lines)) if lines[i].strip() == "}"), number)
            covered = covered and end - number <= 3
        elif not stripped or stripped == "}":
            covered = False
        elif in_message and PROTO_FIELD.match(line) and "//" not in line and not covered and (
                path not in PROTO_FOREIGN):
            report(path, number, f"field without a comment: {stripped}")


# The fields of a service's spec that have no feature level: those of the first release, and those that an older node
# may drop or that kNewSettings covers. Raise the number only for such a field.
SPEC_FIELDS_WITHOUT_LEVEL = 163


def check_feature_levels(paths):
    """An older node drops a field that it doesn't know, so each new one needs SKEP_NEW_FIELD in its table."""
    text = "".join(read(path) for path in paths if re.fullmatch(r"core/model/codec/\w+\.proto", path))
    messages = {name: re.findall(r"([\w.]+) \w+ = \d+", re.sub(r"//.*", "", body))
                for name, body in re.findall(r"^message (\w+) \{(.*?)\}$", text, re.M | re.S)}
    reached = ["ServiceSpec"]
    for name in reached:
        reached += [kind for kind in set(messages[name]) if kind in messages and kind not in reached]
    tables = "core/model/codec/tables.cpp"
    count = sum(len(messages[name]) for name in reached) - read(tables).count("SKEP_NEW_FIELD(")
    if count != SPEC_FIELDS_WITHOUT_LEVEL:
        report(tables, 1, f"{count} fields of a service's spec have no feature level, not {SPEC_FIELDS_WITHOUT_LEVEL}: "
               "give a new one SKEP_NEW_FIELD")


# ---- the tree --------------------------------------------------------------------------------------------

def check_dead_files(paths):
    named = set()
    for path in paths:
        if path.endswith(("CMakeLists.txt", ".cmake")):
            folder = os.path.dirname(path)
            for word in re.findall(r"[\w./${}-]+\.(?:cpp|c|sh)\b", read(path)):
                word = re.sub(r"^\$\{(CMAKE_SOURCE_DIR|PROJECT_SOURCE_DIR)\}/", "/", word)
                word = re.sub(r"^\$\{CMAKE_CURRENT_(SOURCE|LIST)_DIR\}/", "", word)
                named.add(os.path.normpath(word[1:] if word.startswith("/") else os.path.join(folder, word)))
    included = {name.rsplit("/", 1)[-1] for path in paths if path.endswith(CPP) for _, _, name in includes(path)}
    for path in paths:
        if path.endswith((".cpp", ".c")) and path not in named and not re.fullmatch(r"features/\w+/((rules|daemon|cli|job|companion)/)?\w+\.cpp", path):
            report(path, 1, "unused file: no CMakeLists.txt names it")
        if path.endswith((".hpp", ".h")) and not path.startswith(("sdk/", "cmake/")) and path.rsplit("/", 1)[-1] not in included:
            report(path, 1, "unused file: nothing includes it")


def check_text(path):
    text = read(path)
    for pattern, why in FORBIDDEN_TEXT:
        for found in matches(pattern, text):
            report(path, line_at(text, found.start()), f"{found[0]}: {why}")


def is_source(path):
    name = os.path.basename(path)
    return path.endswith(CPP + WEB + HASH + (".proto",)) or name == "CMakeLists.txt" or path in ("dev", ".ci/run")


def check_file(path):
    check_text(path)
    if is_source(path):
        lines = read(path).count("\n")
        if lines > FILE_LINES_MAX:
            report(path, FILE_LINES_MAX, f"a file of {lines} lines; at most {FILE_LINES_MAX}")
        # Build files need no header; the tree's licence covers them.
        if os.path.basename(path) != "CMakeLists.txt" and not path.endswith(".cmake"):
            check_header(path)
    if path.endswith(CPP):
        check_guard(path)
        check_includes(path)
        check_words(path)
        check_sleeps(path)
        check_functions(path)
    if path.startswith("tests/") and path.endswith(CPP + (".py",)) and path not in DEFINE_SKIP:
        check_skips(path)
    if path.endswith(CPP + WEB):
        check_messages(path)
    if path.endswith(WEB):
        check_web(path)
    if path.endswith("package-lock.json") and '"resolved"' in read(path):
        report(path, 1, "a lock file must not name a registry: see web/.npmrc")
    if path.endswith(".proto"):
        check_proto(path)
    if path.endswith(".md"):
        MANUAL.check_links(path)
    else:
        MANUAL.check_citations(path)


def check_features(paths):
    for folder in sorted({found[0] for path in paths if (found := re.match(r"features/\w+/", path))}):
        for name in ("README.md", "feature.hpp"):
            if folder + name not in paths:
                report(folder, 1, f"a feature needs a {name}")


def check_traps(paths):
    named = set()
    for path in paths:
        if path.startswith("tests/") and path.endswith(".cpp"):
            for found in matches(r"\btraps? (\d+(?:, \d+)*)", read(path)):
                named.update(int(number) for number in found[1].split(", "))
    for number in TRAPS:
        if number not in named and number not in TRAPS_WITHOUT_TEST:
            report("tests/unit", 1, f"no test names trap {number}")


def main():
    paths = tracked_files()
    for path in paths:
        if path not in ("LICENSE", "tools/tidy.py"):
            check_file(path)
    check_header("tools/tidy.py")
    check_dead_files(paths)
    check_features(paths)
    check_traps(paths)
    check_feature_levels(paths)
    check_units(paths)
    MANUAL.check_size(paths)
    for line in findings:
        print(line)
    print(f"tidy: {len(paths)} files, {len(findings)} findings")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
