#!/bin/sh
# Runs Node.js in a new network namespace that has only the loopback interface. See network-isolation.ts.
exec unshare --net sh -c 'ip link set lo up && exec "$@"' sh "$ISOLATION_NODE" "$@"
