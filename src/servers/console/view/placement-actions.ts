/** The operator actions for cluster-wide shard placement and for releasing locks. */
import type { Action } from './action.ts';
import type { SettingsPart } from './messages.ts';
import type { ReportedResource, ReportedWaiter } from './lock-resources.ts';
import { countText } from './times.ts';
import { shellOperand, shellWord } from '../../../model/text/printed-text.ts';

export interface ShardSpan {
  readonly from: number;
  readonly to: number;
}

/**
 * Parses a shard number such as `7` or a range such as `0-99`. Returns undefined if the text is invalid or out of
 * range.
 */
export function parseShardSpan(text: string, shardCount: number): ShardSpan | undefined {
  const [, first, last = first] = /^\s*(\d{1,5})\s*(?:-\s*(\d{1,5})\s*)?$/.exec(text) ?? [];
  if (first === undefined) return undefined;
  const span = { from: Number(first), to: Number(last) };
  return span.from <= span.to && span.to < shardCount ? span : undefined;
}

export function spanText({ from, to }: ShardSpan): string {
  return from === to ? String(from) : `${from}-${to}`;
}

function shardsText({ from, to }: ShardSpan): string {
  return from === to ? `shard ${from}` : `shards ${from} to ${to}`;
}

function configureShardsAction(
  change: object,
  named: Pick<Action, 'name' | 'text' | 'command' | 'withoutTakers'>,
): Action {
  return {
    ...named,
    permission: 'operate',
    method: 'funk.v1.Node/ConfigureShards',
    request: { change },
    plan: { change },
  };
}

export function pinAction(span: ShardSpan, node: string): Action {
  return configureShardsAction(
    { pin: [{ ...span, nodeId: node }] },
    {
      name: 'Pin',
      text: `Pins ${shardsText(span)} to ${node}. Pinned shards move elsewhere only while that node cannot serve them.`,
      command: `funkctl shards set --pin ${shellWord(`${spanText(span)}=${node}`)}`,
    },
  );
}

export function unpinAction({ from, to, node }: SettingsPart['pins'][number]): Action {
  return configureShardsAction(
    { unpin: [{ from, to }] },
    {
      name: 'Unpin',
      text: `Unpins ${shardsText({ from, to })} from ${node}. Unpinned shards can be assigned to any node.`,
      command: `funkctl shards unset --pin ${spanText({ from, to })}`,
    },
  );
}

export function defaultWeightAction(node: string): Action {
  return configureShardsAction(
    { nodeWeights: [{ nodeId: node, weight: 0 }] },
    {
      name: 'Reset weight',
      text: `Resets the weight of ${node} to the value of its --shard-weight option.`,
      command: `funkctl shards unset --weight ${shellWord(node)}`,
    },
  );
}

export function excludeAction(node: string): Action {
  return configureShardsAction(
    { exclude: [node] },
    {
      name: 'Exclude',
      text: `Moves all shards from ${node} to other nodes. It receives none until you include it, even if it restarts.`,
      withoutTakers: {
        severity: 'warning',
        text: `No other node can take shards, so ${node} keeps its shards until one can. It then receives none until you include it.`,
      },
      command: `funkctl shards set --exclude ${shellWord(node)}`,
    },
  );
}

export function includeAction(node: string): Action {
  return configureShardsAction(
    { include: [node] },
    {
      name: 'Include',
      text: `Lets ${node} receive shards again.`,
      command: `funkctl shards unset --exclude ${shellWord(node)}`,
    },
  );
}

export function resizeAction(to: number): Action {
  return configureShardsAction(
    { resize: 'begin', resizeTo: to },
    {
      name: 'Resize',
      text: `Creates ${countText(to)} new shards alongside the current ones, and assigns owners to both sets. When your applications have migrated their data to the new shards, finish the resize to remove the old ones.`,
      command: `funkctl shards resize ${to}`,
    },
  );
}

export function endResizeAction(how: 'done' | 'abort', next: number): Action {
  const isDone = how === 'done';
  return configureShardsAction(
    { resize: how },
    {
      name: isDone ? 'Finish resize' : 'Cancel resize',
      text: isDone
        ? `Removes the old shards and keeps the ${countText(next)} new ones. Do this only when all applications use the new shards.`
        : `Removes the ${countText(next)} new shards and keeps the old ones.`,
      command: `funkctl shards resize --${how}`,
    },
  );
}

export interface PauseParameters {
  readonly holder: string;
  readonly reason: string;
  /** The duration as text, such as `2h`. */
  readonly time: string;
  readonly forMs: number;
}

/** `held` are the active pauses. A holder's second pause would replace its first, so it gets another name instead. */
export function pauseAction(wanted: PauseParameters, held: readonly { readonly holder: string }[]): Action {
  const { reason, time, forMs } = wanted;
  let { holder } = wanted;
  for (let number = 2; held.some((pause) => pause.holder === holder); number++) holder = `${wanted.holder}-${number}`;
  const others = held.length === 0 ? '' : ' The other pauses remain, and moves resume when the last one ends.';
  return {
    name: 'Pause moves',
    permission: 'operate',
    text: `Pauses voluntary shard moves and voter changes, such as those caused by new nodes or changed settings, for ${time}.${others} Shards still move off nodes that fail or are drained.`,
    command: `funkctl pause --holder ${shellWord(holder)} --reason ${shellWord(reason)} --for ${time}`,
    method: 'funk.v1.Operations/Pause',
    request: { holder, reason, forMs },
  };
}

export function resumeAction(holder: string): Action {
  return {
    name: 'Resume',
    permission: 'operate',
    text: `Ends the pause held by ${holder}. Shard moves and voter changes resume when no pauses remain.`,
    command: `funkctl resume --holder ${shellWord(holder)}`,
    method: 'funk.v1.Operations/Resume',
    request: { holder },
  };
}

/** Returns the action that releases a resource. `what` describes it, as in `lock invoice-17`. */
export function releaseAction(
  what: string,
  waiter: ReportedWaiter,
  resource: Pick<ReportedResource, 'kind' | 'places'>,
): Action {
  const { key, keyBase64, token, by } = waiter;
  return {
    name: 'Release',
    permission: 'operate',
    text: `Takes the ${what} away from ${by || 'its holder'}. ${afterRelease(waiter, resource)} The previous holder is not notified until it renews its lease, and may keep working until then. Its writes carry fencing token ${token}, which is lower than the next holder's.`,
    command: `funkctl kv del ${shellOperand(key)}`,
    method: 'funk.v1.Kv/Txn',
    request: {
      // Compare the token, because the same process may have reacquired the resource under the same key.
      compares: [{ key: keyBase64, target: 'createRevision', relation: 'equal', number: token }],
      // The deleted entry's lease identifies an etcd client's lock for the audit log.
      success: [{ delete: { key: keyBase64, prevKv: true } }],
      failure: [],
    },
    unlessSucceeded: 'it has already been released',
  };
}

function afterRelease(released: ReportedWaiter, { kind, places }: Pick<ReportedResource, 'kind' | 'places'>): string {
  if (released.standing === 'perhaps') return 'If it is only waiting for a permit, it loses its place instead.';
  const isShared =
    kind === 'read-write-lock' && places.some((one) => one.standing === 'has' && one.key !== released.key);
  return isShared
    ? 'The other readers keep the lock, and a writer still waits for them.'
    : 'The next waiter, if there is one, acquires it immediately.';
}
