/** Validates the arguments of the clients that call shard owners. */
import {
  type ArgumentChecks,
  callback,
  type Check,
  fields,
  finiteMilliseconds,
  optional,
  recordOf,
  text,
  booleanValue,
} from '../../base/arguments.ts';
import { closestName } from '../../base/closest-name.ts';
import { count } from '../../api/shared-checks.ts';
import { optionFields, unknownOption } from '../../io/option-fields.ts';

const source: Check = fields({ clusterState: callback, subscribe: callback });
const grpc: Check = optional(fields({ Channel: callback, ChannelCredentials: callback, Metadata: callback }));
const clientOptions: ArgumentChecks = {
  source,
  endpoint: text,
  zone: optional(text),
  redirect: optional(booleanValue),
  queuedMax: optional(count),
  waitTimeoutMs: optional(finiteMilliseconds),
};
export const SHARD_CALLS: ArgumentChecks = {
  options: optionFields({ ...clientOptions, credentials: fields({}), grpc, shardOf: optional(recordOf(callback)) }, [
    'channelOptions',
    'idempotent',
    'random',
  ]),
};
export const SHARD_FETCH: ArgumentChecks = {
  options: optionFields({ ...clientOptions, fetch: optional(callback) }, ['protocol', 'random']),
};
export const CLUSTER_SCHEME: ArgumentChecks = {
  source,
  options: optional(optionFields({ authority: optional(text), zone: optional(text), grpc })),
};

const REQUEST_OPTIONS: readonly string[] = ['shardOf', 'isIdempotent'];
/** These skip the search for a similar name, which is too slow for every request. */
const USUAL_FIELDS: ReadonlySet<string> = new Set([
  ...REQUEST_OPTIONS,
  'method',
  'headers',
  'body',
  'signal',
  'duplex',
]);

/**
 * Rejects a misspelled option of a request, which would send it to any node. Other fields are passed to `fetch`, whose
 * implementations have their own.
 */
export function checkShardRequest(request: object): void {
  for (const key of Object.keys(request))
    if (!USUAL_FIELDS.has(key) && closestName(key, [...REQUEST_OPTIONS, 'shard', 'idempotent']) !== undefined)
      throw unknownOption('request', key, REQUEST_OPTIONS);
}
