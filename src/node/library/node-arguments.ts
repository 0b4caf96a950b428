/** Argument validation for `FunkNode`. */
import {
  type ArgumentChecks,
  booleanValue,
  callback,
  type Check,
  either,
  isObject,
  kind,
  optional,
  recordOf,
  text,
  wholeNumber,
} from '../../base/arguments.ts';
import { checkTagChange } from '../../api/shared-checks.ts';
import { optionFields } from '../../io/option-fields.ts';
import { formatEndpoint, parseEndpoint } from '../../model/endpoint.ts';
import { LOGGER } from '../log/application-logger.ts';

/** Accepts an endpoint that other nodes can parse and dial. */
export const PUBLISHED_ENDPOINT: Check = either('{ port } or { host, port }', [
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

export const TAG_CHANGE: Check = (value, name) => {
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
