#!/usr/bin/env bash
# Compose 1.29, which is written in Python and connects each container anew to give it its aliases.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
compose=/usr/bin/docker-compose
[[ $("$compose" version --short 2>/dev/null) == 1.* ]] || skip "Debian's docker-compose 1.29 is not installed"
shared_playground
source "$(dirname "$0")/compose_body.sh"
