/** A process that runs workloads on request. It embeds a node if its settings have options for one. */
import type { NodeOptions } from '../../src/index.ts';
import { startApplication } from './application.ts';
import { ROWS } from './rows.ts';
import { deleteKeys } from './store.ts';
import type { Sample, Target, Trial } from './trial.ts';

export type Side = 'funknode' | 'peer';

export interface Settings extends Target {
  readonly node?: NodeOptions;
}

export interface Commands {
  /** Resolves with false if the build lacks the row's feature. */
  open(side: Side, row: number): Promise<boolean>;
  run(side: Side, ms: number): Promise<Sample>;
  close(side: Side): Promise<void>;
}

const settings = JSON.parse(process.argv[2] ?? '') as Settings;
process.on('disconnect', () => process.exit(1));
const application = settings.node && (await startApplication(settings, settings.node));
const trials: Map<Side, Trial | undefined> = new Map();
const closers: Record<Side, (() => unknown)[]> = { funknode: [], peer: [] };

const commands: Commands = {
  async open(side, index) {
    const row = ROWS[index];
    if (row === undefined) throw new Error(`there is no row ${index}`);
    const namespace = `${side}-${index}`;
    const defer = (close: () => unknown): void => void closers[side].unshift(close);
    defer(() => deleteKeys(settings, `${namespace}/`));
    const { workload } = side === 'peer' ? row.peer : row;
    trials.set(side, await workload({ ...settings, application, callers: row.callers, namespace, defer }));
    return trials.get(side) !== undefined;
  },
  run: (side, ms) => (trials.get(side) as Trial)(ms),
  async close(side) {
    trials.delete(side);
    for (const close of closers[side].splice(0)) await close();
  },
};

// A failed call ends this process with its stack trace, and with that the benchmark.
process.on('message', async ([name, ...args]: [keyof Commands, ...unknown[]]) => {
  process.send?.([await Reflect.apply(commands[name], undefined, args)]);
});
process.send?.([]);
