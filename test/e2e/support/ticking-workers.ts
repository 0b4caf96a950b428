/**
 * An application without a signal handler that runs in several workers on one machine, and the journal that tests use
 * to verify it.
 */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS } from './node-process.ts';

/**
 * Each tick also increments a key, so a lost write shows up as a count that does not increase. The tick then runs for a
 * while, so most kills interrupt a run.
 */
const APPLICATION = `
import { appendFileSync } from 'node:fs';
import { FunkNode } from 'funknode';
import { coordination } from 'funknode/recipes';

const note = (entry) => appendFileSync(process.env.JOURNAL, JSON.stringify({ pid: process.pid, time: Date.now(), ...entry }) + '\\n');
const node = new FunkNode({ zeroconf: true, ...JSON.parse(process.env.SETTINGS ?? '{}') });
await node.start();
await node.ready();
const shared = coordination(node, { namespace: 'shop', ...JSON.parse(process.env.RECIPES ?? '{}') });
shared.schedule('tick', '* * * * * *', async ({ at, token }) => {
  note({ kind: 'tick', at: at.getTime(), token });
  note({ kind: 'count', count: await shared.counter('ticks').add(1) });
  await new Promise((resolve) => setTimeout(resolve, 500));
});
setInterval(() => {
  const { clusterId, state, configuration, members, shardMap } = node.view();
  const alive = members.filter(({ status }) => status === 'alive').length;
  note({ kind: 'view', clusterId, state, alive, voters: configuration.voters.length, owners: shardMap?.owners.length });
}, 500);
`;

type Entry = { readonly pid: number; readonly time: number } & (
  | { readonly kind: 'tick'; readonly at: number; readonly token: number }
  | { readonly kind: 'count'; readonly count: number }
  | {
      readonly kind: 'view';
      readonly clusterId: string;
      readonly state: string;
      readonly alive: number;
      readonly voters: number;
      readonly owners: number;
    }
);

export class TickingWorkers {
  readonly script: string;
  /** The workers' environment, which places their default data directories inside the project. */
  readonly env: Readonly<Record<string, string>>;
  readonly #journal: string;

  /** The `funknode` package must be resolvable from `project`. */
  constructor(project: string) {
    this.script = join(project, 'worker.mjs');
    this.#journal = join(project, 'journal');
    this.env = { JOURNAL: this.#journal, XDG_STATE_HOME: join(project, 'state') };
    writeFileSync(this.script, APPLICATION);
    writeFileSync(this.#journal, '');
  }

  /**
   * Waits until these processes are the cluster's only live members and all own shards, and a tick has run since the
   * call.
   */
  async settled(pids: readonly number[], voters?: number): Promise<void> {
    const since = Date.now();
    const check = (): true | string => {
      const entries = this.#read().filter(({ time }) => time > since);
      const views = pids.map((pid) =>
        entries.filter((entry) => entry.kind === 'view').findLast((view) => view.pid === pid),
      );
      const isSettled = views.every(
        (view) =>
          view?.state === 'Operational' &&
          view.alive === pids.length &&
          view.owners === pids.length &&
          view.voters === (voters ?? view.voters),
      );
      return (isSettled && entries.some(({ kind }) => kind === 'count')) || JSON.stringify(views);
    };
    await until(`${pids.length} workers settle`, check, E2E_TIMEOUT_MS);
  }

  /**
   * Asserts that there is one cluster, that tokens increase, and that no tick was repeated and no write was lost.
   * Returns the longest gap, in milliseconds, before a tick that ran after `since`.
   */
  check(since = 0): number {
    const entries = this.#read();
    const ticks = entries.filter((entry) => entry.kind === 'tick');
    const clusters = new Set(entries.flatMap((entry) => (entry.kind === 'view' ? [entry.clusterId] : [])));
    assert.equal(clusters.size, 1, 'the workers stay in one cluster');
    assertRising(
      ticks.map(({ at }) => at),
      'planned times',
    );
    assertRising(
      ticks.map(({ token }) => token),
      'fencing tokens',
    );
    assertRising(
      entries.flatMap((entry) => (entry.kind === 'count' ? [entry.count] : [])),
      'counts',
    );
    return Math.max(...ticks.map(({ time }, index) => (time < since ? 0 : time - (ticks[index - 1]?.time ?? time))));
  }

  #read(): Entry[] {
    const lines = readFileSync(this.#journal, 'utf8').split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line) as Entry);
  }
}

function assertRising(values: readonly number[], what: string): void {
  assert.ok(values.length > 0, `there are ${what}`);
  assert.deepEqual(
    values,
    [...new Set(values)].sort((a, b) => a - b),
    `${what} rise`,
  );
}
