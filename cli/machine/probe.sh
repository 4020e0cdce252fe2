# Tries to connect to each "ADDRESS PORT" of the standard input, and prints those that a firewall or a route blocks.
#
# Nothing listens there yet, so a refusal counts as open. The join finds what is missed here.
# SPDX-License-Identifier: Apache-2.0
command -v bash >/dev/null || exit 0
while read -r address port; do
  case $(timeout 10 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$address" "$port" 2>&1 && echo open) in
    *open | *refused*) ;;
    *) echo "$address on TCP $port" ;;
  esac &
done
wait
