#!/usr/bin/env bash
# The walkthrough, typed with the stock docker command: the machine's own, or Debian's, which `./dev test` unpacks.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"

program=docker
command_folder=$(dirname "$(command -v docker || echo none/docker)")
if [[ $command_folder == none ]]; then
  command_folder=$tree/out/docker-cli/usr/bin
  [[ -x $command_folder/docker ]] || skip "there is no docker command"
fi
source "$(dirname "$0")/walkthrough_body.sh"
