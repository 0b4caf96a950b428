/** What an operator can do about the shards of the whole cluster, and about who holds a lock. */
import type { Action } from './actions.ts';
import type { SettingsPart } from './messages.ts';
import type { ToldPlace } from './places.ts';
import { countText } from './times.ts';
import { shellOperand, shellWord } from '../../../model/text/printed-text.ts';

export interface ShardSpan {
  readonly from: number;
  readonly to: number;
}

/** `7` or `0-99`; undefined for what names no shards of this cluster. */
export function spanIn(text: string, shardCount: number): ShardSpan | undefined {
  const [, first, last = first] = /^\s*(\d{1,5})\s*(?:-\s*(\d{1,5})\s*)?$/.exec(text) ?? [];
  if (first === undefined) return undefined;
  const span = { from: Number(first), to: Number(last) };
  return span.from <= span.to && span.to < shardCount ? span : undefined;
}

export function spanText({ from, to }: ShardSpan): string {
  return from === to ? String(from) : `${from}-${to}`;
}

function shardsText({ from, to }: ShardSpan): string {
  return from === to ? `Shard ${from}` : `Shards ${from} to ${to}`;
}

function configuring(change: object, named: Pick<Action, 'name' | 'text' | 'command'>): Action {
  return { ...named, right: 'operate', method: 'funk.v1.Node/ConfigureShards', request: { change }, plan: { change } };
}

export function pinAction(span: ShardSpan, node: string): Action {
  return configuring(
    { pin: [{ ...span, nodeId: node }] },
    {
      name: 'Pin',
      text: `${shardsText(span)} will be on ${node} whenever it serves shards, and nowhere else by choice.`,
      command: `funkctl shards set --pin ${shellWord(`${spanText(span)}=${node}`)}`,
    },
  );
}

export function unpinAction({ from, to, node }: SettingsPart['pins'][number]): Action {
  return configuring(
    { unpin: [{ from, to }] },
    {
      name: 'Unpin',
      text: `${shardsText({ from, to })} may be on any node again, not on ${node} alone.`,
      command: `funkctl shards unset --pin ${spanText({ from, to })}`,
    },
  );
}

export function defaultWeightAction(node: string): Action {
  return configuring(
    { nodeWeights: [{ nodeId: node, weight: 0 }] },
    {
      name: 'Reset weight',
      text: `${node} gets the share that it was started with, by --shard-weight.`,
      command: `funkctl shards unset --weight ${shellWord(node)}`,
    },
  );
}

export function includeAction(node: string): Action {
  return configuring(
    { include: [node] },
    {
      name: 'Include',
      text: `${node} gets shards again.`,
      command: `funkctl shards unset --exclude ${shellWord(node)}`,
    },
  );
}

export function resizeAction(to: number): Action {
  return configuring(
    { resize: 'begin', resizeTo: to },
    {
      name: 'Resize',
      text: `The cluster gets ${countText(to)} new shards beside the present ones, and both have owners. Programs move their data to the new ones; then you finish, and the old shards are gone.`,
      command: `funkctl shards resize ${to}`,
    },
  );
}

export function endResizeAction(how: 'done' | 'abort', next: number): Action {
  const isDone = how === 'done';
  return configuring(
    { resize: how },
    {
      name: isDone ? 'Finish resize' : 'Cancel resize',
      text: isDone
        ? `The old shards are removed, and the ${countText(next)} new ones remain. Do this when every program uses the new ones.`
        : `The ${countText(next)} new shards are removed, and the old ones remain.`,
      command: `funkctl shards resize --${how}`,
    },
  );
}

export interface WantedPause {
  readonly holder: string;
  readonly reason: string;
  /** Such as `2h`. */
  readonly time: string;
  readonly forMs: number;
}

export function pauseAction({ holder, reason, time, forMs }: WantedPause): Action {
  return {
    name: 'Pause moves',
    right: 'operate',
    text: `For ${time}, shards and votes stay where they are: neither new nodes nor changed settings move them. Shards of nodes that die or are drained still move.`,
    command: `funkctl pause --holder ${shellWord(holder)} --reason ${shellWord(reason)} --for ${time}`,
    method: 'funk.v1.Operations/Pause',
    request: { holder, reason, forMs },
  };
}

export function resumeAction(holder: string): Action {
  return {
    name: 'End pause',
    right: 'operate',
    text: `The pause of ${holder} ends. When it is the last one, shards and votes move as needed.`,
    command: `funkctl resume --holder ${shellWord(holder)}`,
    method: 'funk.v1.Operations/Resume',
    request: { holder },
  };
}

/** `what`: `lock invoice-17`. */
export function releaseAction(what: string, { key, token, by }: ToldPlace): Action {
  const bytes = btoa(String.fromCharCode(...new TextEncoder().encode(key)));
  return {
    name: 'Release',
    right: 'operate',
    text: `The ${what} is taken from ${by || 'its holder'}, and the next in line has it at once. The old holder learns of it when it renews its lease, and may work on until then: what it writes has the fencing token ${token}, which is lower than the next one.`,
    command: `funkctl kv del ${shellOperand(key)}`,
    method: 'funk.v1.Kv/Txn',
    request: {
      // The same process may have taken it again, under the same key.
      compares: [{ key: bytes, target: 'createRevision', relation: 'equal', number: token }],
      success: [{ delete: { key: bytes } }],
      failure: [],
    },
    unlessSucceeded: 'it has been released meanwhile',
  };
}
