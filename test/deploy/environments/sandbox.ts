/** Checks that the sandbox is isolated, by reading its state. */
import assert from 'node:assert/strict';
import { scenario, sh } from '../scenario.ts';

scenario('has no network besides loopback', async () => {
  assert.equal(await sh('ip -brief link show up | cut -d" " -f1; ip route'), 'lo\n');
});

scenario("cannot change the machine's settings or files", async () => {
  const modeOf = async (path: string): Promise<string> =>
    (await sh(`findmnt -no VFS-OPTIONS --target ${path} | tail -n 1`)).slice(0, 2);
  for (const path of ['/sys', '/proc/sys/vm', '/proc/sys/kernel', '/checkout', '/input', '/roots/server'])
    assert.equal(await modeOf(path), 'ro', path);
  assert.equal(await modeOf('/proc/sys/net'), 'rw');
});

scenario('sees only its own processes and cgroups', async () => {
  assert.equal(await sh('cat /proc/1/comm; cut -d: -f3 /proc/self/cgroup | sort -u'), 'catatonit\n/\n');
});
