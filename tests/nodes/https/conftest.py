"""Adds the proxy's log to the report of a failed test.

SPDX-License-Identifier: Apache-2.0
"""
import re
import subprocess

import pytest

from harness import LOG_LINES_SHOWN, node1


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    report = (yield).get_result()
    if report.failed:
        log = node1.skep("service logs --raw skep-system-https", check=False, stderr=subprocess.STDOUT)
        report.sections.append(("the log of the proxy", "\n".join([line for line in log.splitlines() if not re.search("cumulated conns|handshake failure", line)][-LOG_LINES_SHOWN:])))
