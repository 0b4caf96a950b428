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
import { count } from '../../api/shared-checks.ts';
import { optionFields } from '../../io/option-fields.ts';

const source: Check = fields({ picture: callback, subscribe: callback });
const grpc: Check = optional(fields({ Channel: callback, ChannelCredentials: callback, Metadata: callback }));
const clientOptions: ArgumentChecks = {
  source,
  endpoint: text,
  zone: optional(text),
  redirect: optional(booleanValue),
  queuedMax: optional(count),
  waitTimeoutMs: optional(finiteMilliseconds),
  patienceMs: optional(finiteMilliseconds),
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
