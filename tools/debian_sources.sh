#!/usr/bin/env bash
# debian_sources.sh CODENAME [APT_OPTION...]: prints a sources.list for a release of Debian, with this machine's mirrors.
#
# The main mirror comes first. Security updates are included if this machine gets them. The mirrors are recognised by
# apt's lists, so `apt-get update` must have run. It fails on a system that has none of Debian's, such as Ubuntu.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
codename=$1 options=("${@:2}")

mirror_of() { apt-get "${options[@]}" indextargets --format '$(REPO_URI)' 'Created-By: Packages' "Label: $1" | sed -n 1p; }
main=$(mirror_of Debian) security=$(mirror_of Debian-Security)
[[ $main ]] || { echo "Debian's $codename is needed, but apt knows no mirror of Debian on this machine." >&2; exit 1; }
echo "deb $main $codename main"
[[ -z $security || $codename == sid ]] || echo "deb $security $codename-security main"
