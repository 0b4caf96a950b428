/** Three voters are reinstalled while a non-voter keeps running, and an operator replaces their cluster. */
import { rmSync } from 'node:fs';
import { describe, it } from 'node:test';
import type { SpawnedProcess } from '../../support/spawned-process.ts';
import { Lan, logs, pressCtrlC } from '../support/lan.ts';
import { skipWithoutNamespaces } from '../support/network-namespaces.ts';

const VOTERS = [1, 2, 3];

describe('voters that have lost their data', { skip: skipWithoutNamespaces() }, () => {
  for (const how of ['--bootstrap', 'restore --replace'])
    it(`join the cluster from ${how} without a restart`, async () => {
      await using lan = new Lan(4);
      const launch = (at: number, ...extra: string[]): SpawnedProcess =>
        lan.start(at, ['--min-voters', '3', '--data-dir', 'data', ...extra]);
      const lost = VOTERS.map((at) => launch(at));
      await lan.expect(1, 'check', /1 of 3 voters can fail/);
      await lan.serve(4, ['--role', 'non-voter']);
      await lan.run(1, 'funkctl', 'backup', 'backup');
      await Promise.all(lost.map((node) => node[Symbol.asyncDispose]()));
      for (const at of VOTERS) rmSync(`${lan.home(at)}/data`, { recursive: true });

      const [first, ...others] = VOTERS.map((at) => launch(at));
      for (const at of VOTERS) await lan.expect(at, 'status', /with their data/);
      await pressCtrlC(first as SpawnedProcess);
      rmSync(`${lan.home(1)}/data`, { recursive: true });
      if (how !== '--bootstrap') await lan.run(1, 'funknode', 'restore', 'backup', '--data-dir', 'data', '--replace');
      launch(1, ...(how === '--bootstrap' ? [how] : []));
      for (const node of others) await logs(node, /state Operational/);
      await lan.expect(2, 'check', /1 of 3 voters can fail/);
    });
});
