/** Tests what the audit log retains, what it writes, and where it writes it. */
import assert from 'node:assert/strict';
import { readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { AuditLog } from '../../../src/servers/access/audit-log.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { certified } from './users.ts';
import { reportedMode } from '../../tools/platform-needs.ts';

const ANN = { user: 'ann', node: undefined };
const REFUSAL = { kind: 'forbidden', reason: 'user ann may not' } as const;

test('entries go to the node’s log, and a flood is reported only as a count', () => {
  const lines: Readonly<Record<string, unknown>>[] = [];
  const logger: Logger = { log: (_level, _event, fields) => void lines.push(fields), child: () => logger };
  let now = 5_000;
  const audit = new AuditLog({ file: undefined, logger, wall: () => now, appliedIndex: () => 7 });
  for (let i = 0; i < 1_200; i++) audit.add(certified('ann'), ANN, `S/M${i}`, REFUSAL);
  assert.equal(lines.length, 100);
  now += 1_000;
  audit.add(certified('ann'), ANN, 'S/Last', undefined);
  const last = { address: '127.0.0.1:5', ...ANN, method: 'S/Last', outcome: 'allowed', logIndex: 7 };
  assert.deepEqual(lines.at(-1), { ...last, notWritten: 1_100 });
  assert.deepEqual(audit.read(1), [{ at: now, ...last }]);
  assert.deepEqual([audit.read(5_000).length, audit.read(5_000)[0]?.method], [1_000, 'S/M201']);
});

test('bulk requests displace neither the records nor the lines of other requests and users', () => {
  const lines: unknown[] = [];
  const logger: Logger = { log: (_level, _event, { method }) => void lines.push(method), child: () => logger };
  let now = 0;
  const audit = new AuditLog({ file: undefined, logger, wall: () => now, appliedIndex: () => 7 });
  audit.add(certified('ann'), ANN, 'S/First', undefined);
  audit.add(certified('bob'), { user: 'bob', node: undefined }, 'S/Bulk', undefined, { isBulk: true, logIndex: 3 });
  for (const minute of [0, 1, 2]) {
    now = minute * 60_000;
    for (let i = 0; i < 1_000; i++) audit.add(certified('ann'), ANN, 'S/Bulk', undefined, { isBulk: true });
  }
  audit.add(certified('ann'), ANN, 'S/Last', undefined);
  assert.deepEqual(
    audit.read(1_000).map(({ at, user, method, logIndex }) => `${at} ${user} ${method} ${logIndex}`),
    ['0 ann S/First 7', '0 bob S/Bulk 3', ...Array(10).fill('120000 ann S/Bulk 7'), '120000 ann S/Last 7'],
  );
  assert.deepEqual([lines.length, lines.at(-1)], [33, 'S/Last']);
});

test('a dedicated audit file has one JSON line per entry, and is readable only by its owner', async () => {
  const folder = tempDir('audit');
  const file = join(folder, 'audit.json');
  const logged: unknown[] = [];
  const logger: Logger = {
    log: (level, event, { method }) => void (level === 'error' && logged.push(method ?? event)),
    child: () => logger,
  };
  const audit = new AuditLog({ file, logger, wall: () => 0, appliedIndex: () => 7 });
  for (const method of ['S/A', 'S/B']) audit.add(certified('ann'), ANN, method, REFUSAL);
  await audit.written();
  const lines = (await readFile(file, 'utf8')).trim().split('\n');
  const line = { time: '1970-01-01T00:00:00.000Z', address: '127.0.0.1:5', user: 'ann', method: 'S/A' };
  assert.deepEqual(JSON.parse(lines[0] ?? ''), { ...line, outcome: 'user ann may not', logIndex: 7 });
  assert.equal(lines.length, 2);
  assert.equal((await stat(file)).mode & 0o777, reportedMode(0o600));
  await rm(folder, { recursive: true });
  audit.add(certified('ann'), ANN, 'S/C', REFUSAL);
  await audit.written();
  assert.deepEqual(logged, ['auditFailed', 'S/C'], 'an entry that the file cannot take goes to the node’s log');
});

test('only refusals are passed on to the event history', () => {
  const refused: string[] = [];
  const logger: Logger = { log: () => undefined, child: () => logger };
  const onRefused = ({ method }: { method: string }): void => void refused.push(method);
  const audit = new AuditLog({ file: undefined, logger, wall: () => 0, appliedIndex: () => 7, onRefused });
  audit.add(certified('ann'), ANN, 'S/Allowed', undefined);
  audit.add(certified('ann'), ANN, 'S/Refused', REFUSAL);
  assert.deepEqual(refused, ['S/Refused']);
});
