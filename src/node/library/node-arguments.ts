/** Argument validation for `FunkNode`. */
import {
  type ArgumentChecks,
  type Check,
  callback,
  either,
  finiteMilliseconds,
  isObject,
  kind,
  optional,
  recordOf,
  signal,
  text,
  booleanValue,
  wholeNumber,
} from '../../base/arguments.ts';
import type { MethodChecks } from '../../api/checked-methods.ts';
import { checkTagChange, endpointName } from '../../api/shared-checks.ts';
import { optionFields } from '../../io/option-fields.ts';
import { formatEndpoint, parseEndpoint } from '../../model/endpoint.ts';
import { LOGGER } from '../log/application-logger.ts';
import type { FunkNode } from './funk-node.ts';

/** Accepts an endpoint that other nodes can parse and dial. */
const published: Check = either('{ port } or { host, port }', [
  isObject,
  optionFields(
    {
      port: wholeNumber(1, 65_535),
      host: optional(
        kind(
          'a host name or an IP address',
          (host) => typeof host === 'string' && parseEndpoint(formatEndpoint({ host, port: 1 }))?.port === 1,
        ),
      ),
    },
    // The result of `server.address()` has these too.
    ['address', 'family'],
  ),
]);

const tagChange: Check = (value, name) => {
  if (isObject(value)) checkTagChange(Object.keys(value), (key) => value[key]);
  recordOf(optional(text))(value, name);
};

const shardHooks: ArgumentChecks = {
  logger: optional(LOGGER),
  onRelease: optional(callback),
  onAcquire: optional(callback),
  onLost: optional(callback),
  onResume: optional(callback),
  servesBeforeAcquired: optional(booleanValue),
  preparesForResize: optional(booleanValue),
};

export const HOOKS: Check = optionFields({
  ...shardHooks,
  onReload: optional(callback),
  onFailure: optional(callback),
});
export const OWN_SHARDS_HOOKS: Check = optionFields(shardHooks);

/** The argument checks for each `FunkNode` method. */
export const NODE_ARGUMENTS: MethodChecks<FunkNode> = {
  rejecting: {
    ready: { options: optional(optionFields({ timeoutMs: optional(finiteMilliseconds), signal: optional(signal) })) },
    setEndpoint: { name: endpointName, endpoint: optional(published) },
    setTags: { tags: tagChange },
  },
  throwing: {
    endpoints: { name: endpointName },
    endpointList: { name: endpointName },
    owns: 'inside',
    ownerOf: 'inside',
    shardOf: 'inside',
    reportLoad: 'inside',
    subscribe: { listener: callback },
  },
};
