/** Options for the Serf agent features: RPC, discovery, snapshots and event handlers. */
import { notTheSecretItself } from '../../base/secret-text.ts';
import { formatEndpoint, isLoopback } from '../../model/endpoint.ts';
import { bindEndpoint, handlerSpecs, matching } from '../option-values.ts';
import { option, type OptionTable, switchOption } from '../option.ts';
import type { Schema } from '../schema.ts';
import type { OptionKey, OptionValues, SerfAgentValues } from '../option-types.ts';
import type { NodeConfig, SerfRpcConfig } from '../resolved-config.ts';

const RPC_KEY: Schema<string> = matching(/^\S{1,256}$/).refine(
  (key) => notTheSecretItself(key) === undefined,
  'it is a reference or a sample value that has not been replaced',
);

export const SERF_AGENT_OPTIONS: OptionTable<SerfAgentValues> = {
  serfRpcAddr: option(bindEndpoint().optional(), {
    group: 'Endpoints',
    text: 'listen address for the Serf agent RPC, which the `serf` command uses; an address without a host binds to 127.0.0.1',
    expected: 'host:port or :port',
    valueName: 'host:port',
    fallback: 'disabled, whereas Serf agents listen on 127.0.0.1:7373',
  }),
  serfRpcAuth: option(RPC_KEY.optional(), {
    group: 'Endpoints',
    text: 'authentication key that Serf agent RPC clients must send',
    expected: 'a key of 1 to 256 characters without whitespace',
    valueName: 'key',
    fallback: 'none, so anyone who can connect can control the node',
    isSecret: true,
  }),
  serfRpcOpen: switchOption(false, {
    group: 'Endpoints',
    text: 'allow the Serf agent RPC to listen on a non-loopback address without a key',
  }),
  serfDiscover: option(matching(/^[A-Za-z0-9_-]{1,57}$/).optional(), {
    group: 'Discovery',
    text: 'use mDNS to find and join Serf agents that were started with this name as their `-discover` value',
    expected: 'a name of up to 57 characters, containing only letters, digits, "-" and "_"',
    valueName: 'name',
    fallback: 'not set',
  }),
  snapshot: option(matching(/^[^\0]+$/).optional(), {
    group: 'Discovery',
    text: "save the known members to this file in Serf's format, and rejoin through them after a crash",
    expected: 'a path',
    valueName: 'file',
    fallback: 'none',
    aliases: [
      { name: 'serf-snapshot-path' },
      { name: 'member-dir', meaning: (directory) => `${directory}/members.snapshot` },
    ],
  }),
  rejoinAfterLeave: switchOption(false, {
    group: 'Discovery',
    text: 'use the --snapshot file to rejoin even after a graceful shutdown',
  }),
  eventHandler: option(handlerSpecs().default([]), {
    group: 'Monitoring',
    text: 'run a shell script when an event occurs. The script receives the same environment variables and input as it would from a Serf agent. The event types are member-join, member-leave, member-failed, member-update, member-reap, user, user:NAME, query and query:NAME',
    expected: '[event,…=]script',
    valueName: '[events=]script',
    fallback: 'none',
    isRepeatable: true,
  }),
};

export function toSerfRpcConfig({ serfRpcAddr: at, serfRpcAuth: authKey }: OptionValues): SerfRpcConfig | undefined {
  if (at === undefined) return undefined;
  return { bind: { host: at.host === '' ? '127.0.0.1' : at.host, port: at.port }, authKey };
}

/**
 * Requires a key if the RPC listens on a non-loopback address, because its clients have full control and can even stop
 * the node.
 */
export function serfRpcProblems(
  { serfRpc }: NodeConfig,
  values: OptionValues,
  placeOf: (key: OptionKey) => string,
): string[] {
  if (serfRpc === undefined) {
    const rpcOnlyOptions = (['serfRpcAuth', 'serfRpcOpen'] as const).filter((key) => values[key]);
    return rpcOnlyOptions.map((key) => `${placeOf(key)}: requires ${placeOf('serfRpcAddr')}`);
  }
  if (isLoopback(serfRpc.bind.host) || serfRpc.authKey !== undefined || values.serfRpcOpen) return [];
  const addr = placeOf('serfRpcAddr');
  const auth = placeOf('serfRpcAuth');
  const open = placeOf('serfRpcOpen');
  return [
    `${addr}: anyone on the network could control the node through ${formatEndpoint(serfRpc.bind)}: ` +
      `set ${auth}, or set ${open} to accept the risk`,
  ];
}
