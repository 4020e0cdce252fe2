"""Scheduled jobs, as clients see them. The rules are in tests/script/modes, and test_clocks.py lets the times come.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

from harness import BUSYBOX, Matching, containing, eventually

RARELY = "7 3 29 2 * Europe/Berlin"


def create(client, name, script, schedule=RARELY, mode="replicated-job", **options):
    return client(f"service create --init --name {name} --mode {mode} --label", f"skep.schedule={schedule}", BUSYBOX, "sh", "-c",
                  script, **options)


@pytest.mark.parametrize("program", ["docker", "skep"])
def test_no_change_runs_a_scheduled_job_or_waits_for_it(node, program, tmp_path):
    client, file = getattr(node, program), tmp_path / "stack.yml"
    create(client, program, "true")
    client(f"service update --force {program}")
    client(f"service update --label-rm skep.schedule {program}")
    for word in ("one", "two"):
        file.write_text(f"services: {{job: {{image: '{BUSYBOX}', command: echo {word}, "
                        f"deploy: {{mode: global-job, labels: {{skep.schedule: {RARELY}}}}}}}}}")
        client(f"stack deploy --detach=false -c {file} {program}")
    for name in (program, f"{program}_job"):
        assert node.tasks(name) == []
        assert node.get(f"/services/{name}")["Spec"]["TaskTemplate"]["RestartPolicy"]["Condition"] == "none"
    assert node.docker(f"service inspect --pretty {program}_job") == containing("next run")


def test_a_bad_schedule_is_refused(node):
    for schedule, why in {"61 * * * *": "'61' as its minute", "0 0 30 2 *": "never comes", "@daily Mars/Olympus": "is unknown",
                          "@daily ../../../dev/zero": "optionally a time zone"}.items():
        create(node.skep, "bad", "true", schedule, fails=why)
    create(node.skep, "bad", "true", mode="replicated", fails="needs the mode replicated-job")


@pytest.mark.endurance
def test_a_failure_is_reported_until_a_run_succeeds_and_the_last_logs_stay(node):
    create(node.skep, "report", "echo run $N; test $N")
    node.skep("service run report", fails="job failed in 1 of 1 slots.*\n`skep service ps report`")
    assert node.skep("service ls") == Matching(r"report .* ago \(failed\) +in \d+")
    assert node.pipeline("skep service ps report 2>&1") == Matching(r"Last run of report: .* Next run: .*-02-29T02:07:00Z .*Berlin")
    assert node.skep("status", check=False) == Matching("report failed in its last run.*exit code 1")
    assert 'skep_job_failed{service="report"} 1' in node.api.text("/metrics")
    for number in range(6):
        node.docker(f"service update --env-add N={number} report")
        node.skep("service run report")
    assert "report" not in node.skep("status", check=False)
    eventually(lambda: sorted(node.skep("service logs --raw --tail 1 report").splitlines()), [f"run {number}" for number in range(1, 6)])
    eventually(lambda: node.skep("service logs --raw report").splitlines()[:2], ["run", "run 0"])


@pytest.mark.endurance
def test_a_run_that_hangs_can_be_replaced_by_a_client_that_read_the_job_before(node):
    create(node.skep, "hangs", "sleep 999")
    with node.editing("/services/hangs") as spec:
        node.skep("service run -d hangs")
        eventually(lambda: node.tasks("hangs", "running"))
        spec["TaskTemplate"]["ContainerSpec"]["Args"] = ["true"]
    node.skep("service run hangs", fails="is still going")
    node.skep("service run --replace hangs")
    assert node.tasks("hangs", "running") == []
