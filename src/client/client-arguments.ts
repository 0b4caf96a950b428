/** Validates the client's arguments. Without these checks, protobuf would silently coerce invalid values. */
import { isIP } from 'node:net';
import {
  type ArgumentChecks,
  booleanValue,
  type Check,
  either,
  fields,
  finiteMilliseconds,
  InvalidArgumentError,
  kinds,
  listOf,
  oneOf,
  optional,
  signal,
  text,
} from '../base/arguments.ts';
import { address, count, number } from '../api/shared-checks.ts';
import { optionFields } from '../io/option-fields.ts';
import { withoutUnsetFields } from '../io/unset-fields.ts';
import type { ClusterCredentials } from './client-options.ts';

export const TEXTS: Check = optional(listOf(text));
const keepalive: Check = optionFields({ timeMs: finiteMilliseconds, timeoutMs: finiteMilliseconds });
export const CALL_FIELDS: ArgumentChecks = { timeoutMs: optional(finiteMilliseconds), signal: optional(signal) };
export const CALL_OPTIONS: Check = optional(optionFields(CALL_FIELDS));
export const NODE_OPTIONS: Check = optional(optionFields({ ...CALL_FIELDS, node: optional(text) }));

export const ADDRESSES: Check = either(
  'text (host:port), { host, port }, or an array of these',
  [Array.isArray, listOf(address)],
  [() => true, address],
);

/** A token is sent in a header. Unlike other checks, this one does not quote the value, which is a secret. */
const token: Check = (value, name) => {
  text(value, name);
  if (/[^ -~]/.test(value as string))
    throw new InvalidArgumentError(`${name} must not contain line breaks or other characters outside printable ASCII`);
};

/** Unlike `text`, it does not quote the value. */
export const password: Check = (value, name) => {
  if (typeof value !== 'string') throw new InvalidArgumentError(`${name} must be text`);
  text(value, name);
};

/** An empty value, as from an unset variable, must not turn the check off. OpenSSL takes a leading dot as a wildcard. */
const serverName: Check = (value, name) => {
  const names: readonly unknown[] = [value].flat();
  if (
    names.length === 0 ||
    !names.every((one) => typeof one === 'string' && (isIP(one) !== 0 || /^\w[\w.-]*$/.test(one)) && !one.includes('%'))
  )
    throw new InvalidArgumentError(`${name} must be a DNS name or an IP address without a port, or a list of them`);
};

const credentialFields: Check = optionFields(
  {
    authorities: listOf(text),
    domain: optional(text),
    serverName: optional(serverName),
    servername: optional(serverName),
    certificate: optional(text),
    key: optional(text),
    token: optional(token),
    login: optional(withoutUnsetFields(['user'], optionFields({ user: text, password }))),
  },
  // A stored credential and a node's own credentials have these too.
  ['clusterName', 'user', 'endpoints', 'path', 'peerRules', 'forClients', 'isNode', 'givenHosts'],
);

const credentials: Check = withoutUnsetFields(['serverName', 'servername', 'token', 'login'], (value, name) => {
  credentialFields(value, name);
  const { authorities, certificate, login, token } = value as ClusterCredentials;
  // Only a password is sent without TLS, and only on request.
  const isPlain = authorities.length === 0 && login !== undefined && (certificate ?? token) === undefined;
  if (!isPlain && (authorities.length === 0 || !authorities.every((pem) => pem.includes('-----BEGIN '))))
    throw new InvalidArgumentError(`${name}.authorities must contain the CA certificates in PEM format`);
});

/** Like `optionFields`, for options that also have `credentials`. `others` lists further security options. */
export function optionsWithCredentials(checks: ArgumentChecks, others: readonly string[] = []): Check {
  const check = optionFields({ ...checks, credentials: optional(credentials) });
  // `optionFields` ignores an unknown option that is undefined, and a node's `secret` is easily passed here.
  return withoutUnsetFields(['credentials', 'secret', ...others], check);
}

export const CONNECT_OPTIONS: Check = optional(
  optionsWithCredentials({
    ...CALL_FIELDS,
    connectTimeoutMs: optional(finiteMilliseconds),
    keepalive: optional(keepalive),
  }),
);

const shardRange: ArgumentChecks = { from: count, to: count };
const rules: Check = optional(listOf(optionFields({ ...shardRange, node: text })));
export const SHARD_SETTINGS: Check = optionFields({
  balance: optional(oneOf('count', 'load')),
  replicas: optional(count),
  moveCap: optional(count),
  workerQuarantineMs: optional(count),
  nodeWeights: optional(listOf(optionFields({ node: text, weight: optional(number) }))),
  shardCosts: optional(listOf(optionFields({ ...shardRange, cost: number }))),
  pin: rules,
  unpin: optional(listOf(fields(shardRange))),
  avoid: rules,
  unavoid: rules,
  exclude: TEXTS,
  include: TEXTS,
  resize: optional(kinds({ begin: fields({ to: count }), done: fields({}), abort: fields({}) })),
});
export const ROTATION_STEP: Check = optional(
  optionFields({ exchange: optional(text), dropsFormer: optional(booleanValue) }),
);
