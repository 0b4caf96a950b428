#!/bin/bash
# Runs a command in a private network namespace with one multicast-capable link. Call it inside `unshare --net`.
set -euo pipefail
ip link set lo up
ip link add funk0 type veth peer name funk1
ip address add 10.77.0.1/24 dev funk0
ip address add 10.77.0.2/24 dev funk0
ip address add 10.77.0.3/24 dev funk0
ip address add 10.77.0.4/24 dev funk0
ip link set funk0 up multicast on
ip link set funk1 up
# Serf agents query over both IPv4 and IPv6, and give up on both if either has no usable address.
ip -6 address add fe80::77/64 dev funk0 nodad
ip route add 224.0.0.0/4 dev funk0
exec "$@"
