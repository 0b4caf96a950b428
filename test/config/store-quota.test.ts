import assert from 'node:assert/strict';
import { it } from 'node:test';
import { resolveNodeConfig } from '../../src/config/node-config.ts';
import { autoCompactionOf } from '../../src/config/options/client.ts';
import { quotaWarning, storeQuota } from '../../src/config/store-quota.ts';
import { cgroupLimit, memoryLimit } from '../../src/io/platform/memory-limit.ts';

const MIB = 1024 * 1024;

it('the default quota follows the memory limit, and an explicit one overrides it', () => {
  const quotas = [128, 512, 1_024, 65_536].map((limit) => (storeQuota(0, limit * MIB).quotaBytes ?? 0) / MIB);
  assert.deepEqual(quotas, [16, 170, 512, 512]);
  assert.equal(storeQuota(0, 1_792 * MIB).capacityBytes, 1_024 * MIB);
  assert.equal(storeQuota(0, 65_536 * MIB).capacityBytes, undefined);
  assert.deepEqual(storeQuota(600 * MIB, 512 * MIB), { quotaBytes: 600 * MIB, capacityBytes: undefined });
});

it('a quota that exceeds the memory limit or the maximum causes a warning', () => {
  assert.equal(quotaWarning(2_048 * MIB, 4_096 * MIB), undefined);
  assert.match(quotaWarning(512 * MIB, 512 * MIB) ?? '', /needs 1024 MiB of memory, but .* limited to 512 MiB/);
  assert.match(quotaWarning(8_192 * MIB, 4_096 * MIB) ?? '', /holds at most 2147483648/);
});

it('the memory limit is the lowest one of the cgroup and its ancestors', () => {
  const limitOf = (cgroup: string, files: Record<string, string>): number =>
    cgroupLimit((path) => (path === '/proc/self/cgroup' ? cgroup : (files[path.replace('/sys/fs/cgroup/', '')] ?? '')));
  assert.equal(limitOf('0::/pod/app\n', { 'pod/memory.max': '500\n', 'pod/app/memory.max': 'max\n' }), 500);
  assert.equal(limitOf('0::/\n', { 'memory.max': '500\n', 'memory.high': '400\n' }), 400);
  assert.equal(limitOf('5:cpu:/a\n4:memory:/docker/1\n', { 'memory/memory.limit_in_bytes': '300\n' }), 300);
  assert.equal(limitOf('0::/\n', { 'memory.max': 'max\n' }), Number.POSITIVE_INFINITY);
  assert.equal(limitOf('', {}), Number.POSITIVE_INFINITY);
});

it('a memory reservation is not a limit', { skip: process.platform !== 'linux' && 'needs Linux' }, (t) => {
  const limit = memoryLimit();
  t.mock.method(process, 'constrainedMemory', () => MIB);
  assert.equal(memoryLimit(), limit);
});

it('the compaction options have the same meaning as in etcd', () => {
  const read = (autoCompactionRetention?: string | number, autoCompactionMode?: 'revision') =>
    autoCompactionOf(resolveNodeConfig({ interface: '127.0.0.1', autoCompactionRetention, autoCompactionMode }));
  assert.equal(read(), undefined);
  assert.deepEqual(read('2'), { mode: 'periodic', retention: 7_200_000 });
  assert.deepEqual(read('30m'), { mode: 'periodic', retention: 1_800_000 });
  assert.deepEqual(read(0), { mode: 'periodic', retention: 0 });
  assert.deepEqual(read(1_000, 'revision'), { mode: 'revision', retention: 1_000 });
  assert.throws(() => read('1h', 'revision'), /a number of revisions, not a duration/);
  for (const bad of ['-1', 'soon', '5ms', 1.5]) assert.throws(() => read(bad), /a number of hours or revisions/);
});
