/**
 * Runs one worst case of bench/plans.ts on the sharding core of a build, and prints the result as JSON. The core is a
 * leader whose holders all respond. An entry is encoded in the step that appends it, and applied in the next.
 *
 *   node plan-cases.js DIRECTORY-OF-A-BUILD CASE NODES
 */
import { openSync, readSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import type { ShardingEffect, ShardingInput } from '../../src/core/sharding/messages.ts';
import type { Sharding } from '../../src/core/sharding/sharding.ts';
import type { Boot, LogIndex, NodeId, Term } from '../../src/model/ids.ts';
import { selectorId } from '../../src/model/node-selector.ts';
import type { ShardSettingsChange } from '../../src/model/shard-plan.ts';

const SHARDS = 65_535;
const RULES = 1_024;
const TERM = 1 as Term;
/** A move cap would otherwise lead to hundreds of maps, which all cost the same. */
const MAPS_MAX = 3;

const [build = '', caseName = '', nodeCount = ''] = process.argv.slice(2);
const load = (path: string): Promise<unknown> => import(pathToFileURL(`${build}/dist/src/${path}.js`).href);
const core = (await load('core/sharding/sharding')) as typeof import('../../src/core/sharding/sharding.ts');
const config = (await load('core/sharding/config')) as typeof import('../../src/core/sharding/config.ts');
const wire = (await load('wire/sharding/map-entry')) as typeof import('../../src/wire/sharding/map-entry.ts');

const nodes = Array.from({ length: Number(nodeCount) }, (_, i) => `n${String(i).padStart(4, '0')}` as NodeId);
const nodeAt = (i: number): NodeId => nodes[i % nodes.length] as NodeId;
const select = (text: string): NodeId => selectorId(text) as NodeId;
const rules = <T>(make: (i: number) => T): T[] => Array.from({ length: RULES }, (_, i) => make(i));
const AVOID = rules((i) => ({ from: 29 * i, to: 29 * i + 2_000, node: select(`t${i % 8}=${i >> 3}`) }));
const COSTS = rules((i) => ({ from: 29 * i, to: 29 * i + 28, cost: 2 + ((i * 7_919) % 999_983) }));
const PINS = rules((i) => ({ from: 29 * i, to: 29 * i + 3, node: nodeAt(i * i) }));
const WEIGHTS = new Map(nodes.slice(0, RULES).map((node, i) => [node, 0.5 + (i % 7)]));

const CASES: Readonly<Record<string, ShardSettingsChange>> = {
  plain: {},
  standbys: { replicas: 4, nodeWeights: WEIGHTS },
  'avoid-half': { replicas: 2, avoid: [{ from: 0, to: 32_767, node: select('disk!=ssd') }] },
  costs: { shardCosts: COSTS, nodeWeights: WEIGHTS },
  everything: { replicas: 4, avoid: AVOID, shardCosts: COSTS, pin: PINS, nodeWeights: WEIGHTS },
  resize: { replicas: 4, avoid: AVOID, moveCap: 500, resize: { kind: 'begin', to: SHARDS - 32_768 } },
};

const schedstat = openSync('/proc/thread-self/schedstat', 'r');
const buffer = Buffer.alloc(64);

function readCpuMs(): number {
  return Number.parseInt(buffer.toString('latin1', 0, readSync(schedstat, buffer, 0, 64, 0)), 10) / 1e6;
}

class Leader {
  longestMs = 0;
  /** The size of the last proposal. */
  proposalBytes = 0;
  readonly #machine: Sharding;
  readonly #alive: Set<NodeId> = new Set(nodes.slice(1));
  readonly #inputs: ShardingInput[] = [];
  #now = 1_000;
  #index = 0;
  #seq = 0;
  #maps = 0;

  constructor(shardCount: number) {
    const self = { node: nodeAt(0), boot: 1 as Boot, wallOffsetMs: 1e12 };
    // The timeouts are long, so that the holders need not renew while a plan is being computed.
    const settings = config.shardingConfig({ shardCount, leaseMs: 600_000, ackTimeoutMs: 600_000 });
    this.#machine = new core.Sharding(settings, self, { next: () => 0.5 }, this.#now);
    const traits = nodes.map((node, i) => {
      const tags = new Map(Array.from({ length: 8 }, (_, tag) => [`t${tag}`, String((i >> tag) % 128)]));
      tags.set('disk', i % 4 === 0 ? 'ssd' : 'hdd');
      return [node, { weight: 1, zone: 'aaabbc'[i % 6] as string, tags }] as const;
    });
    const election = { term: TERM, electedAt: this.#now, priorLeaseHolder: undefined, predecessor: undefined };
    this.#inputs.push(
      { kind: 'traits', nodes: new Map(traits) },
      { kind: 'leaderLease', until: Number.POSITIVE_INFINITY },
      { kind: 'logSettled', settled: true },
      { kind: 'leadership', isLeader: true, isReady: true, ...election },
    );
    this.#renewAll();
  }

  /** Runs until the core has nothing left to do for a second. */
  settle(mapsMax: number = MAPS_MAX): void {
    const machine = this.#machine;
    for (this.#maps = 0; this.#maps < mapsMax; ) {
      const input = this.#inputs.shift();
      if (input !== undefined) this.#step((effects) => machine.step(input, this.#now, effects));
      else if (machine.nextDeadline() > this.#now + 1_000) return;
      else {
        this.#now = Math.max(this.#now, machine.nextDeadline());
        this.#step((effects) => machine.tick(this.#now, effects));
      }
    }
  }

  configure(change: ShardSettingsChange): void {
    this.#step((effects) => {
      const command = this.#machine.configure(change);
      if (command === undefined || 'problem' in command) throw new Error(command?.problem);
      effects.push({ kind: 'append', command });
    });
    this.settle();
  }

  report(change: ShardSettingsChange): void {
    const answer = this.#time(() => this.#machine.whatIf({ without: [nodeAt(1)], joined: [], change }, this.#now));
    // Earlier releases return the finished report.
    if (answer !== undefined && 'next' in answer) while (this.#time(() => core.runSlice(answer)) === undefined);
  }

  /** Runs until the node's shards have new owners. */
  lose(node: NodeId): void {
    this.#alive.delete(node);
    this.#inputs.push({ kind: 'received', message: { kind: 'release', node, boot: 1 as Boot } });
    this.settle(1);
  }

  #time<T>(act: () => T): T {
    const startMs = readCpuMs();
    const result = act();
    this.longestMs = Math.max(this.longestMs, readCpuMs() - startMs);
    return result;
  }

  #step(act: (effects: ShardingEffect[]) => void): void {
    const entries = this.#time(() => {
      const effects: ShardingEffect[] = [];
      act(effects);
      for (const effect of effects)
        if (effect.kind === 'release') this.#inputs.push({ kind: 'released', version: effect.version });
      const base = this.#machine.activeMap();
      return effects.flatMap((one) => (one.kind === 'append' ? [wire.encodeShardCommand(one.command, base)] : []));
    });
    for (const entry of entries) this.#step((effects) => this.#apply(entry, effects));
  }

  #apply(entry: Uint8Array, effects: ShardingEffect[]): void {
    const command = wire.decodeShardCommand(entry, this.#machine.activeMap());
    if (command instanceof Error) throw command;
    this.#index += 1;
    this.#machine.step({ kind: 'applied', index: this.#index as LogIndex, term: TERM, command }, this.#now, effects);
    if (command.kind === 'shardPropose') {
      this.proposalBytes = entry.length;
      this.#renewAll();
    }
    if (command.kind === 'shardCommit') this.#maps += 1;
  }

  #renewAll(): void {
    this.#seq += 1;
    const index = this.#index as LogIndex;
    const report = { appliedIndex: index, releasedVersion: index, wantsShards: true };
    const fields = { kind: 'renew', boot: 1 as Boot, seq: this.#seq, respondedTerm: TERM, respondedSeq: 0 } as const;
    for (const node of this.#alive) this.#inputs.push({ kind: 'received', message: { ...fields, ...report, node } });
  }
}

const change = CASES[caseName];
if (change === undefined) throw new Error(`the cases are ${Object.keys(CASES).join(', ')}`);
const leader = new Leader(change.resize === undefined ? SHARDS : 32_768);
const totals = [
  () => leader.settle(),
  () => leader.report(change),
  () => leader.configure(change),
  () => leader.lose(nodeAt(2)),
].map((phase) => {
  const startMs = readCpuMs();
  phase();
  return readCpuMs() - startMs;
});
const [, reportMs, changeMs, failureMs] = totals;
const { longestMs, proposalBytes } = leader;
process.stdout.write(JSON.stringify({ longestMs, reportMs, changeMs, failureMs, proposalBytes }));
