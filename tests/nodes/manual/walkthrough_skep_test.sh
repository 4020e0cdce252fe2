#!/usr/bin/env bash
# Runs the walkthrough with skep instead of docker.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"

program=skep
command_folder=$(dirname "$SKEP")
source "$(dirname "$0")/walkthrough_body.sh"
