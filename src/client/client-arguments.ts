/** Validates the client's arguments. Without these checks, protobuf would silently coerce invalid values. */
import { isIP } from 'node:net';
import {
  type ArgumentChecks,
  type Check,
  either,
  fields,
  finiteMilliseconds,
  InvalidArgumentError,
  kinds,
  listOf,
  oneOf,
  optional,
  recordOf,
  signal,
  text,
  textOrBytes,
  booleanValue,
} from '../base/arguments.ts';
import type { MethodChecks } from '../api/checked-methods.ts';
import { address, count, number, signalOptions } from '../api/shared-checks.ts';
import { optionFields } from '../io/option-fields.ts';
import { withoutUnsetFields } from '../io/unset-fields.ts';
import type { ClusterCredentials } from './client-options.ts';
import type { ManagementClient } from './client.ts';

const texts: Check = optional(listOf(text));
const keepalive: Check = optionFields({ timeMs: finiteMilliseconds, timeoutMs: finiteMilliseconds });
const call: ArgumentChecks = { timeoutMs: optional(finiteMilliseconds), signal: optional(signal) };
export const CALL_OPTIONS: Check = optional(optionFields(call));
const options: Check = CALL_OPTIONS;
const nodeOptions: Check = optional(optionFields({ ...call, node: optional(text) }));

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
    ...call,
    connectTimeoutMs: optional(finiteMilliseconds),
    keepalive: optional(keepalive),
  }),
);

const shardRange: ArgumentChecks = { from: count, to: count };
const rules: Check = optional(listOf(optionFields({ ...shardRange, node: text })));
const shardSettings: Check = optionFields({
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
  exclude: texts,
  include: texts,
  resize: optional(kinds({ begin: fields({ to: count }), done: fields({}), abort: fields({}) })),
});
const rotationStep: Check = optional(optionFields({ exchange: optional(text), dropsFormer: optional(booleanValue) }));

/** The argument checks for each method of `ManagementClient`. */
export const MANAGEMENT_ARGUMENTS: MethodChecks<ManagementClient> = {
  rejecting: {
    status: { options: optional(optionFields({ ...call, probe: optional(booleanValue) })) },
    members: {
      filter: optional(optionFields({ name: optional(text), status: optional(text), tags: optional(recordOf(text)) })),
      options,
    },
    nodes: { options },
    endpoints: {
      query: optional(optionFields({ filter: optional(text), includeInactive: optional(booleanValue) })),
      options,
    },
    shardMap: { query: optional(optionFields({ ownersOnly: optional(booleanValue) })), options },
    owns: { shard: count, options },
    planShards: {
      question: optional(optionFields({ without: texts, joined: texts, change: optional(shardSettings) })),
      options,
    },
    configureShards: { change: shardSettings, options },
    load: { options },
    shardDistribution: { options },
    addNode: { node: text, options },
    removeNode: { node: text, options },
    stepDown: { options },
    drain: { options: nodeOptions },
    undrain: { options: nodeOptions },
    takeRestartPermit: {
      permit: optional(optionFields({ holder: optional(text), node: optional(text), leaseMs: optional(count) })),
      options,
    },
    releaseRestartPermit: { holder: optional(text), options },
    roundTrip: { from: text, to: optional(text), options },
    join: { addresses: listOf(text), options },
    keys: {
      operation: oneOf('install', 'use', 'remove', 'list'),
      query: optional(optionFields({ key: optional(text), relayFactor: optional(count) })),
      options,
    },
    sendEvent: {
      name: text,
      event: optional(optionFields({ payload: optional(textOrBytes), coalesce: optional(booleanValue) })),
      options,
    },
    forceLeave: { name: text, how: optional(optionFields({ prune: optional(booleanValue) })), options },
    whoAmI: { options },
    createToken: {
      token: optionFields({
        nodeRole: optional(text),
        user: optional(text),
        roles: texts,
        ttlMs: optional(count),
        isForOneUse: optional(booleanValue),
      }),
      options,
    },
    tokens: { options },
    revokeToken: { id: text, options },
    revokeAllTokens: { options },
    finishSecuring: { options },
    rotateCa: { step: rotationStep, options },
    users: { options },
    changeUser: {
      user: text,
      change: optionFields({ change: text, roles: texts, password: optional(text) }),
      options,
    },
    changeRole: {
      role: text,
      change: optionFields({
        change: text,
        key: optional(text),
        isPrefix: optional(booleanValue),
        allows: optional(text),
      }),
      options,
    },
    audit: { limit: optional(count), options },
  },
  throwing: {
    watch: {
      options: optional(
        optionFields({
          signal: optional(signal),
          deltas: optional(booleanValue),
          since: optional(fields({ version: count, clusterId: text })),
        }),
      ),
    },
    query: {
      question: optionFields({
        name: text,
        payload: optional(textOrBytes),
        nodes: texts,
        tags: optional(recordOf(text)),
        wantsAck: optional(booleanValue),
        relayFactor: optional(count),
        timeoutMs: optional(count),
      }),
      options: signalOptions,
    },
    backup: { options: optional(optionFields({ signal: optional(signal), stale: optional(booleanValue) })) },
  },
};
