#!/usr/bin/env bash
# The walkthrough, typed with the stock docker command: the machine's own, or Debian 13's, which `./dev test` unpacks.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"

program=docker
monitor=--update-monitor=1s
needs docker
command_folder=$(dirname "$(command -v docker)")
source "$(dirname "$0")/walkthrough_body.sh"
