/** The argument checks for the methods of a node handle. Requests are checked separately, in `node-requests.ts`. */
import { bytes, callback, type Check, fields, listOf, optional, text, booleanValue } from '../base/arguments.ts';
import { noEntityCounts } from '../model/workloads/entity-counts.ts';
import type { MethodChecks } from './checked-methods.ts';
import type { NodeHandle } from './node-handle.ts';
import { count, endpoint, number, shardLoad } from './shared-checks.ts';

const histogram: Check = fields({ sum: number, count, buckets: listOf(fields({ le: number, count })) });

const routingReport: Check = fields({
  service: text,
  requests: listOf(fields({ destination: text, method: text, count })),
  refusals: listOf(fields({ reason: text, count })),
  retries: count,
  waiting: number,
  connections: number,
  waits: fields({ sum: number, count, counts: listOf(count) }),
  entities: optional(fields(Object.fromEntries(Object.keys(noEntityCounts()).map((name) => [name, count])))),
  entityClasses: optional(
    listOf(fields({ name: text, mailboxDepth: count, callDurations: histogram, alarmLateness: histogram })),
  ),
  troubles: optional(
    listOf(
      fields({
        service: text,
        destination: text,
        waits: count,
        waitedMs: number,
        retries: count,
        errors: count,
        lastError: text,
      }),
    ),
  ),
});

/** The methods that return a value instead of a promise. */
export type ReadingMethods = Pick<NodeHandle, keyof MethodChecks<NodeHandle>['throwing']>;

export const HANDLE_ARGUMENTS: MethodChecks<ReadingMethods> = {
  rejecting: {},
  throwing: {
    subscribe: { listener: callback },
    owns: 'inside',
    released: { version: count, states: optional(listOf(fields({ shard: count, bytes }))) },
    routed: { report: routingReport },
    reportWorkload: { report: fields({ kind: text, stats: fields({}) }) },
    isReleaseHookRunning: { shard: count },
    reportLoad: { loads: listOf(fields({ shard: count, load: shardLoad })) },
    confirmShardMap: { node: text, version: count },
    discovered: { found: fields({ gossip: listOf(endpoint), searched: booleanValue }) },
  },
};
