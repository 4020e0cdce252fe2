"""Compares `skep stack config` with `docker-compose config` for each given folder. With --deploy, also deploys it.

That needs a playground whose nodes are drained: no command or mount of these files ever runs. Images are replaced, and
external objects are created first. A folder that Compose refuses is counted apart. It also counts the notes of the first
deploy and of a repeated one, and the files that are taken for one machine's.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import collections
import json
import os
import pathlib
import statistics
import subprocess
import sys

from harness import SKEP, node1

COMPOSE = pathlib.Path(__file__).resolve().parents[3] / "out/compose/bin/docker-compose"
NAMES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
# Printed as they were written. docs/reference/compose.md lists the other differences, which `flat` and `differences` level.
AS_WRITTEN = ("develop", "gpus", "blkio_config", "post_start", "pre_start", "pre_stop", "models", "provider", "pull_policy",
              "ssh", "scale", "create_host_path")


def run(place, *words, text=""):
    return subprocess.run(words, cwd=place, input=text, text=True, capture_output=True, timeout=60,
                          env={"HOME": "/nonexistent", "PWD": place, "DOCKER_HOST": f"unix://{node1.folder}/skep.sock"})


def flat(value, path=()):
    """Yields (path, text) for each value that says something."""
    key = str(path[-1]) if path else ""
    if len(path) > 3 and path[2] in ("environment", "labels"):
        yield path, value if path[2] == "environment" else value or ""
    elif key.startswith(("x-", "#")) or key in AS_WRITTEN or path[-2:] == ("reservations", "devices"):
        pass
    elif path[-2:-1] == ("ulimits",) and not isinstance(value, dict):
        yield from flat({"soft": value, "hard": value}, path)
    elif path[-2:-1] == ("networks",) and not value:
        yield path, "joined"
    elif isinstance(value, dict):
        for name, inner in value.items():
            if not (name == "restart" and "depends_on" in path):
                yield from flat(inner, (*path, name))
    elif isinstance(value, list):
        for index, inner in enumerate(sorted(value) if key == "extra_hosts" else value):
            yield from flat(inner, (*path, index))
    elif key == "mode" and isinstance(value, str) and value.isdigit():
        yield path, str(int(value, 8))
    elif key == "source" and value:
        yield path, os.path.normpath(value)
    elif value:
        yield path, str(value)


def differences(ours, theirs):
    for service in theirs["services"].values():
        if "scale" in service:
            service.setdefault("deploy", {})["replicas"] = service["scale"]
    ours, theirs = dict(flat(ours)), dict(flat(theirs))
    return [f"{'.'.join(map(str, path))}: {ours.get(path)!r}, but Compose has {theirs.get(path)!r}"
            for path in {**ours, **theirs} if ours.get(path, 0) != theirs.get(path, 0)]


def refusal(place, project):
    """Deploys and removes the project. Returns the error, or None."""
    if any(node["Spec"]["Availability"] != "drain" for node in node1.get("/nodes")):
        sys.exit("FAIL: a node isn't drained")
    external = [(kind, one["name"]) for kind in ("network", "config", "secret", "volume")
                for one in project.get(kind + "s", {}).values() if one.get("external")]
    for kind, name in external:
        run(place, SKEP, kind, "create", *{"network": ("-d", "overlay", name), "volume": (name,)}.get(kind, (name, "-")), text="x")
    names = (NAMES, [name.replace(".y", ".override.y") for name in NAMES])
    files = [word for group in names for name in [one for one in group if os.path.exists(f"{place}/{one}")][:1] for word in ("-c", name)]
    images = "services:\n" + "".join(f"  '{name}': {{image: busybox, pull_policy: !reset null}}\n" for name in project["services"])
    deploy = (place, SKEP, "stack", "deploy", "-d", "--resolve-image=never", "--builder=unix:///none", *files, "-c", "-")
    done = run(*deploy, text=images)
    if done.returncode == 0:
        first_notes.append(done.stderr.count("note: "))
        counts["notes of repeated deploys"] += run(*deploy, text=images).stderr.count("note: ")
        counts["for one machine"] += "the file is for one machine" in run(*deploy, "--dry-run", text=images).stderr
        again = run(place, SKEP, "stack", "deploy", "--dry-run", "--resolve-image=never", "-c", "-",
                    text=run(place, SKEP, "stack", "export", project["name"]).stdout)
        if "Nothing to change" not in again.stdout:
            print(f"{place}: its export differs: {again.stdout or again.stderr.splitlines()[-1]}")
    run(place, SKEP, "stack", "rm", project["name"]).check_returncode()
    for kind, name in external:
        run(place, SKEP, kind, "rm", name)
    return (done.stderr.splitlines() or ["it crashed"])[-1] if done.returncode else None


parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
parser.add_argument("--deploy", action="store_true")
parser.add_argument("folders", nargs="+", type=os.path.realpath)
options, counts, first_notes = parser.parse_args(), collections.Counter(), []
for place in options.folders:
    theirs, ours = (run(place, *words, "config", "--format", "json") for words in ([COMPOSE], [SKEP, "stack"]))
    if theirs.returncode != 0:
        counts["refused by both" if ours.returncode else "refused by Compose only"] += 1
        continue
    project = json.loads(theirs.stdout)
    found = ours.stderr.splitlines()[-1:] or ["it crashed"] if ours.returncode else differences(json.loads(ours.stdout), project)
    error = refusal(place, project) if options.deploy else None
    counts.update({"read by Compose": 1, "agree": int(not found), "accepted": int(options.deploy and not error)})
    for line in [f"differs: {one}" for one in found[:5]] + [f"refused: {error}"] * bool(error):
        print(f"{place}: {line}")
print(dict(counts))
if first_notes:
    print(f"notes of a first deploy: median {statistics.median(first_notes)}, at most {max(first_notes)}")
total = counts["read by Compose"]
sys.exit(not total or counts["agree"] < total or (options.deploy and counts["accepted"] < 0.9 * total))
