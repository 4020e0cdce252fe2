#!/bin/sh
# end_of_life.sh VERSIONS DAY: names the packages in an archive's versions.tsv that their makers no longer support on DAY.
# SPDX-License-Identifier: Apache-2.0
set -eu
awk -v today="$2" '
  /^#/ { next }
  NR == FNR { watched[$1]; last[$1 " " $2] = $3; next }
  { sub(/ .*/, "", $4); sub(/^[0-9]+:/, "", $3); split($3, part, /[^0-9]/); series = $4 " " part[1] "." part[2] }
  $2 ~ /-dev$/ || !($4 in watched) || seen[series]++ { next }
  !(series in last) { print series " has no row in packaging/archive/support"; next }
  last[series] < today { print series " reached its end of life on " last[series] }
' "$(dirname "$0")/archive/support" FS='\t' "$1"
