"""Fails if a stored format has changed without a new number and a new sample. See docs/reference/formats.md.

formats.txt has a line for each format in each sample: its number, and a digest of the source code that defines it. The
present code must match the line of some sample. The digest leaves out comments and white space, but not names: after a
change that keeps the stored bytes and their meaning, such as a rename, replace the digest in that line by hand.

make.sh uses the options. `--check-numbers NAME` fails if a format has changed and its number hasn't, compared with the
samples other than NAME. `--record NAME` also writes the lines of the sample NAME.

SPDX-License-Identifier: Apache-2.0
"""
import hashlib
import pathlib
import re
import sys

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
LOCK, PAGE = HERE / "formats.txt", ROOT / "docs/reference/formats.md"
UNNUMBERED = "none"
ENUMS = r"enum class \w+ : \w+ \{.*?\}"


def function(name):
    return rf"^\w[^\n;]*\b{name}\([^;{{]*\{{.*?^\}}"


def found(files, pattern):
    """All matches in the code of the files. There must be one, so that a definition can't move out of sight."""
    text = "".join(re.sub(r"(^|\s)//.*", "", path.read_text()) for path in sorted(ROOT.glob(files)))
    matches = re.findall(pattern, text, re.M | re.S)
    if not matches:
        sys.exit(f"{files} no longer has {pattern}; say in {pathlib.Path(__file__).name} where that definition is now")
    return matches


def rows():
    """The protobuf types that a raft entry can hold, and the enums that they store as numbers."""
    types = dict(found("core/model/codec/*.proto", r"^(?:message|enum) (\w+) \{((?:[^{}]|\{[^{}]*\})*)\}"))
    reached = ["Entry"]
    for name in reached:
        reached += sorted(set(re.findall(r"(\w+) \w+ = \d", types[name])) & types.keys() - set(reached))
    fields = [f"{name}.{field}" for name in reached for field in re.findall(r"\w[\w ]*= \d+", types[name])]
    return sorted(fields + found("core/model/[!l]*.hpp", ENUMS))  # label_settings.hpp has nothing that is stored


def manifest():
    structs = "Manifest|Entry|Item|Copy|Holder|Failure|model::ServiceMount|model::VolumeDriverConfig"
    tables = found("features/backup/json.hpp", rf"^void fields\(auto& field, Is<(?:{structs})>.*?^\}}")
    return re.findall(r'"\w+"', "".join(tables)) + found("features/backup/job/repository.cpp", r'"--tag=[^"]*"')


def handle(driver):
    """The statements that give a driver's handles their version and their keys."""
    files = f"plugins/{driver}/*.cpp"
    number = found(files, r'(?:kHandleVersion = |\{"version", )(\d+)')[0]
    statements = found(files, r'\{\{"version", (?:\d|kHandleVersion)[^;]*;|\b(?:handle|known)\["\w+"\](?= =|\.push)')
    return number, sorted(set(re.findall(r'"\w+"', "".join(statements))))


def formats():
    """{name: (number, the pieces of code that define it)}"""
    def in_file(path, number, *patterns):
        return number and found(path, number)[0] or UNNUMBERED, [one for pattern in patterns for one in found(path, pattern)]

    level = max(map(int, re.findall(r"= (\d+)", found("core/model/feature_level.hpp", r"enum class FeatureLevel.*?\}")[0])))
    log = in_file("daemon/storage/log_tables.cpp", r"kFormat = (\d+)", r'kSchema = R"\(.*?\)"', function("entry_about"))
    agent = in_file("daemon/agent/agent_db.cpp", r"kDbFormat = (\d+)", r'kSchema =.*?"COMMIT;"',
                    r"^(?:SKEP_STORED_FIELDS|NLOHMANN_JSON_SERIALIZE_ENUM)\([^)]*\)")
    drivers = ("net-bridge", "net-cni", "net-vxlan", "volume-btrfs", "volume-csi", "volume-local", "volume-rbd", "volume-rexray")
    return {
        "rows": (str(level), rows()),
        "state": (found("core/store/state_codec.hpp", r"kStateFormat = (\d+)")[0],
                  found("core/store/state_codec.cpp", r"^class Writer .*?^\}")),
        "raft-log": (log[0], log[1] + found("daemon/storage/seal.*", ENUMS + "|" + function("Seal::close"))
                     + found("daemon/storage/snapshot_files.cpp", function("(?:chunk_about|write_chunk)"))),
        "raft-configuration": in_file("core/raft/configuration.cpp", r"kVersion = (\d+)", function("encode")),
        "raft-key": in_file("daemon/storage/key_file.cpp", r"skep raft key (\d+)", r'kUnlockPrefix = "[^"]*"', function("KeyFile::text")),
        "snapshot": in_file("daemon/storage/archive.cpp", r"skep snapshot (\d+)", function("(?:ArchiveWriter::\\w+|about_\\w+|encode)")),
        "join-token": in_file("core/identity/token.cpp", r'kVersion = "SWMTKN-(\d+)', r"k\w+Length = \d+"),
        "agent-db": (agent[0], agent[1] + found("daemon/agent/standalone/standalone_spec.hpp", ENUMS)
                     + found("core/data/marks.hpp", ENUMS)),
        "history": in_file("features/history/daemon/database.cpp", r"kFormat = (\d+)", r'kSchema\[\] = R"\(.*?\)"', function("key_of")),
        "backup": (found("features/backup/rules/manifest.hpp", r"kManifestVersion = (\d+)")[0], manifest()),
        "local-volume": in_file("plugins/volume-local/folders.cpp", r"kRecordVersion = (\d+)", function("write_record")),
        **{driver: handle(driver) for driver in drivers},
        "membership": in_file("daemon/membership/address_book.cpp", None, r'\{("\w+"), (?:membership|manager|json)'),
        "installed-plugins": in_file("daemon/membership/held_plugins.cpp", None, r"^NLOHMANN_DEFINE\w+\([^)]*\)"),
        "fences": (UNNUMBERED, found("features/fence/messages.hpp", r"^NLOHMANN_DEFINE\w+\(Duty[^)]*\)")
                   + found("features/fence/rules/duty.hpp", ENUMS)),
        "upload-marks": (UNNUMBERED, found("lib/archive/upload_list.hpp", r"^class FileHash .*?^\}") + found(
            "lib/archive/uploads.cpp", r'"trusted\.[\w.]+"|' + function("(?:hash_of|place_of|bucket_of|list_mark)"))),
    }


def digest(pieces):
    return hashlib.sha256(re.sub(r"\s", "", "".join(pieces)).encode()).hexdigest()[:12]


def reused_numbers(present, locked):
    """A number stands for one definition, in all samples."""
    return [f"the format {name} has changed since the sample {sample}, but its number is still {number}. Raise that, keep reading "
            f"the old format, and run tests/samples/make.sh. If the stored bytes are the same, write the digest {new} into {LOCK.name}"
            for name, number, new in present for sample, *line in locked
            if number != UNNUMBERED and line[:2] == [name, number] and line[2] != new]


def main():
    present = [[name, number, digest(pieces)] for name, (number, pieces) in formats().items()]
    option, replaced = sys.argv[1:] or (None, None)
    locked = [line.split() for line in LOCK.read_text().splitlines() if line.split()[0] != replaced]
    problems = reused_numbers(present, locked)
    if option == "--record" and not problems:
        LOCK.write_text("".join(" ".join(line) + "\n" for line in locked + [[replaced, *one] for one in present]))
    if not option:
        problems = problems or [f"no sample has the format {' '.join(one)}; make one with tests/samples/make.sh"
                                for one in present if one not in [line[1:] for line in locked]]
        problems += [f"the sample {name} is gone" for name in {line[0] for line in locked} if not (HERE / f"{name}.tar.xz").exists()]
        problems += [f"{PAGE.name} doesn't give {name} the number {number}" for name, number, _ in present
                     if not re.search(rf"^\| `{name}` \|.*\| {number} \|$", PAGE.read_text(), re.M)]
    return "\n".join(problems) or 0


if __name__ == "__main__":
    sys.exit(main())
