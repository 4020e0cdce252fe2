"""What the networks of a large cluster cost one real node. The work is in mesh/main.cpp."""
# SPDX-License-Identifier: Apache-2.0
import argparse
import os
import subprocess
import sys

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--replicas", default="900", help="of each of 999 published services; at least 30")
parser.add_argument("--balancer", default="lb-ebpf", choices=["lb-ebpf", "lb-ipvs"])
options = parser.parse_args()
settings = {"TMPDIR": "/run", "BALANCER": options.balancer, "REPLICAS": options.replicas}
sys.exit(subprocess.call(["tests/support/isolated.sh", "out/bin/bench_mesh"], env=os.environ | settings))
