#!/bin/sh
# Runs Node.js in a new network namespace that has only the loopback interface. See network-isolation.ts.
case "$*" in
  # These tests install packages throughout, so they need the machine's network.
  */dist/test/install/* | */dist/test/examples/*) exec "$ISOLATION_NODE" "$@" ;;
esac
exec unshare --net sh -c 'ip link set lo up && exec "$@"' sh "$ISOLATION_NODE" "$@"
