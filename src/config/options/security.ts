/**
 * The options for securing a cluster, with a secret, with the built-in CA and tokens, or with the user's own
 * certificates, and for user-supplied gossip keys.
 */
import { parseSecrets, SECRET_FORM, type Secrets } from '../../io/cluster-secret.ts';
import { isLoopback } from '../../model/endpoint.ts';
import { parseIpAddress } from '../../wire/memberlist/address.ts';
import { LABEL_BYTES_MAX } from '../../wire/memberlist/guard.ts';
import { isHostIn } from '../../wire/memberlist/network.ts';
import { readGossipKeys } from '../gossip-keys.ts';
import { PENDING_INTERFACE } from '../host-interface.ts';
import { choice, gossipKey, matching, networks } from '../option-values.ts';
import { type Option, option, type OptionAlias, type OptionTable, switchOption } from '../option.ts';
import { Refusal, Schema } from '../schema.ts';
import { opensEndpoint } from './endpoints.ts';
import type { OptionKey, OptionValues, SecurityValues } from '../option-types.ts';
import type { EndpointName, NodeConfig } from '../resolved-config.ts';

const SECRETS: Schema<Secrets> = new Schema(
  { input: 'string', value: 'readonly [string] | readonly [string, string]' },
  (value) => {
    const secrets = typeof value === 'string' ? parseSecrets(value) : '';
    return typeof secrets === 'string' ? new Refusal(secrets) : secrets;
  },
);

export const SECURITY_OPTIONS: OptionTable<SecurityValues> = {
  secret: option(SECRETS.optional(), {
    group: 'Security',
    libraryText:
      'secure the cluster with this secret, which all nodes need at every start; generate it with `openssl rand -base64 32`',
    text: 'secure the cluster with this secret, which all nodes need at every start; generate it with `openssl rand -base64 32`. Set it as FUNKNODE_SECRET or in the settings file. The flag is rejected, because other users can see it in the process list',
    expected: SECRET_FORM,
    valueName: 'secret',
    fallback: 'none',
    isSecret: true,
  }),
  secretFile: option(matching(/^.+$/).optional(), {
    group: 'Security',
    text: 'secure the cluster with the secret in this file',
    expected: 'a file',
    valueName: 'file',
    fallback: 'none',
  }),
  secure: switchOption(false, {
    group: 'Security',
    isNotForSeeds: true,
    libraryText:
      'create a secured cluster, with TLS on every port and a credential required for every request. Set it for the initial start of the first node, which saves a credential for `root` where `funkctl` can find it',
    text: 'create a secured cluster, with TLS on every port and a credential required for every request. Use this option for the initial start of the first node, which then prints the command for adding other nodes. On a node that belongs to an existing cluster, this option starts securing that cluster',
  }),
  token: option(matching(/^\S[^\0\n]*$/).optional(), {
    group: 'Security',
    text: 'token for joining a secured cluster, needed only when the node first starts; create one with `funkctl token create`. To keep the token out of the process list, pass the path to a file that contains it',
    expected: 'a token starting with fnk1-, or a file',
    valueName: 'token',
    fallback: 'none',
    isSecret: true,
  }),
  caFile: fileOption(
    'PEM file with your own CA certificates; nodes and users must present a certificate signed by one of these CAs',
    'ca.crt',
    [{ name: 'trusted-ca-file' }],
  ),
  certFile: fileOption(
    "PEM file with this node's certificate (signed by your own CA), followed by any intermediate certificates",
    'tls.crt',
  ),
  keyFile: fileOption('PEM file with the private key for --cert-file', 'tls.key'),
  tls: switchOption(false, {
    group: 'Security',
    text: 'enable TLS on the management port only; use it with --cert-file and --key-file, and without --ca-file. The certificate file must contain the full chain, including the CA certificate; pass that CA certificate to `funkctl --ca-file`',
    isAdvanced: true,
  }),
  plainConnections: option(choice(['refused', 'accepted', 'sent']).default('refused'), {
    group: 'Security',
    text: 'how to treat plaintext connections while migrating a running cluster to a secret or your own certificates. With "sent", the node connects in plaintext and accepts both plaintext and TLS. With "accepted", it connects with TLS and still accepts both. With "refused", it allows only TLS. `funkctl secure` completes the migration',
    expected: 'refused, accepted or sent',
    valueName: 'stage',
    fallback: 'refused',
    isAdvanced: true,
  }),
  encrypt: option(gossipKey().optional(), {
    group: 'Security',
    text: 'encrypt gossip with this key, which must be the same on all nodes; later key changes are lost on restart unless you use --keyring-file',
    expected: 'a base64-encoded key of 16, 24 or 32 bytes',
    valueName: 'key',
    fallback: 'gossip is not encrypted',
    isSecret: true,
  }),
  keyringFile: option(matching(/^.+$/).optional(), {
    group: 'Security',
    text: 'encrypt gossip with the keys in this file, which contains a JSON array with the primary key first; key changes are saved to the file. It cannot be combined with --encrypt',
    expected: 'a file',
    valueName: 'file',
    fallback: 'gossip is not encrypted',
  }),
  gossipVerifyIncoming: switchOption(true, {
    group: 'Security',
    text: 'reject unencrypted gossip if a key is set; disable this option only while rolling out encryption',
  }),
  gossipVerifyOutgoing: switchOption(true, {
    group: 'Security',
    text: 'encrypt outgoing gossip if a key is set; disable this option only while rolling out encryption',
  }),
  label: option(matching(/^.{1,255}$/).optional(), {
    group: 'Security',
    text: 'gossip only with nodes that have the same label; Serf agents do not have a label',
    expected: 'a string of 1 to 255 bytes',
    valueName: 'text',
    fallback: 'none',
  }),
  skipInboundLabelCheck: switchOption(false, {
    group: 'Security',
    text: 'accept incoming gossip that has no label; use this option behind a proxy that checks and removes the label',
  }),
  cidrsAllowed: option(networks().default([]), {
    group: 'Security',
    text: 'gossip only with addresses in these networks, such as 10.0.0.0/8, even if they are public',
    expected: 'a network in CIDR notation, or a comma-separated list',
    valueName: 'network',
    fallback:
      'all networks if the node is secured, and otherwise its own links, private ranges and the addresses in --join',
    isRepeatable: true,
  }),
};

/** Creates an option for a PEM file. `certManagerName` is the file name that cert-manager uses. */
function fileOption(
  text: string,
  certManagerName: string,
  aliases?: readonly OptionAlias[],
): Option<string | undefined> {
  const described = `${text}. The file is reloaded when it changes. With cert-manager, use ${certManagerName}`;
  const meta = { text: described, expected: 'a file', valueName: 'file', fallback: 'none' };
  return option(matching(/^.+$/).optional(), { group: 'Security', ...meta, ...(aliases && { aliases }) });
}

/** Returns true if the options give the node a certificate from the cluster's own CA. */
export function usesBuiltInCa({ secret, secure, token }: NodeConfig): boolean {
  return secret !== undefined || secure || token !== undefined;
}

export function securityProblems(
  config: NodeConfig,
  values: OptionValues,
  placeOf: (key: OptionKey) => string,
): string[] {
  const { secure, token, caFile, certFile, keyFile } = config;
  const first = placeOf('secure');
  const second = placeOf('token');
  const problems: string[] = [];
  const given = [caFile, certFile, keyFile].filter((path) => path !== undefined).length;
  const isForManagement = config.tls && caFile === undefined;
  const own = placeOf('certFile');
  const key = placeOf('keyFile');
  if (isForManagement && given !== 2) problems.push(`${placeOf('tls')}: requires ${own} and ${key}`);
  else if (!isForManagement && given % 3 !== 0)
    problems.push(
      `${placeOf('caFile')}, ${own} and ${key}: set all three or none; for TLS on the management port only, use ${placeOf('tls')} with ${own} and ${key}`,
    );
  const isAlone = config.initialCluster.size === 1 && config.join.length === 0 && !config.zeroconf;
  const hasGossipKey = config.encrypt !== undefined || config.keyringFile !== undefined;
  if (given === 3 && !isAlone && !hasGossipKey)
    problems.push(
      `${placeOf('certFile')}: gossip does not use TLS, so it needs its own encryption key: set ${placeOf('keyringFile')} with the same keys on all nodes; "funkctl keygen" generates a key`,
    );
  if (given > 0 && (secure || token !== undefined))
    problems.push(
      `${secure ? first : second}: cannot be used with ${placeOf('certFile')}: use either the built-in CA or your own`,
    );
  const secret = placeOf(config.secretFile === undefined ? 'secret' : 'secretFile');
  const other = secure ? first : token !== undefined ? second : given > 0 ? own : undefined;
  if (config.secret !== undefined && other !== undefined)
    problems.push(`${secret} and ${other}: use one or the other, not both`);
  if (secure && token !== undefined)
    problems.push(`${first} creates a cluster, and ${second} joins one: use one or the other, not both`);
  if (secure && config.kind !== 'voter')
    problems.push(`${first}: only a voter can create a cluster, but ${placeOf('role')} is ${config.kind}`);
  if (usesBuiltInCa(config) && values.etcdEndpoints.length > 0)
    problems.push(
      `${secure ? first : token === undefined ? secret : second}: cannot be used with ${placeOf('etcdEndpoints')}, which cannot store users and tokens; use your own certificates instead, with ${placeOf('certFile')}`,
    );
  return problems;
}

/**
 * Reports invalid gossip security settings. The keyring file is read here only to validate it, and is read again when
 * the node starts.
 */
export function gossipProblems(config: NodeConfig, placeOf: (key: OptionKey) => string): string[] {
  const problems: string[] = [];
  const { encrypt, keyringFile, label } = config;
  if (encrypt !== undefined && keyringFile !== undefined) {
    problems.push(
      `${placeOf('encrypt')} and ${placeOf('keyringFile')}: use one or the other, not both, because the keyring file already holds the keys`,
    );
  } else {
    const keys = readGossipKeys(config);
    if (typeof keys === 'string') problems.push(`${placeOf('keyringFile')}: ${keys}`);
  }
  for (const key of ['gossipVerifyIncoming', 'gossipVerifyOutgoing'] as const) {
    if (!config[key] && encrypt === undefined && keyringFile === undefined)
      problems.push(`${placeOf(key)}: requires a key, from ${placeOf('encrypt')} or ${placeOf('keyringFile')}`);
  }
  if (Buffer.byteLength(label) > LABEL_BYTES_MAX)
    problems.push(
      `${placeOf('label')} is ${Buffer.byteLength(label)} bytes long; at most ${LABEL_BYTES_MAX} are allowed`,
    );
  if (config.skipInboundLabelCheck && label === '')
    problems.push(`${placeOf('skipInboundLabelCheck')}: requires ${placeOf('label')}`);
  const { advertise, follows } = config.endpoints.serf;
  const { host } = advertise;
  // If the interface has no address yet, the node waits for one that is allowed.
  const isOpen = follows?.advertise === true && config.interface === PENDING_INTERFACE;
  const isOutsideAllowedNetworks = parseIpAddress(host) !== undefined && !isHostIn(host, config.networksAllowed);
  if (config.networksAllowed.length > 0 && !isOpen && isOutsideAllowedNetworks)
    problems.push(`${placeOf('cidrsAllowed')}: ${host}, this node's gossip address, is not in any of these networks`);
  return problems;
}

/**
 * Returns a warning that lists the endpoints that anyone on the network can use, or undefined if all are on loopback.
 */
export function exposureWarning(config: NodeConfig): string | undefined {
  const open = (Object.keys(config.endpoints) as EndpointName[]).filter(
    (name) =>
      opensEndpoint(config, name) &&
      !isLoopback(config.endpoints[name].bind.host) &&
      !(name === 'serf' && isEncrypted(config)),
  );
  if (open.length === 0) return undefined;
  const where = open.map((name) => `${name} on ${config.endpoints[name].bind.host}`).join(', ');
  const isBeingSecured = usesBuiltInCa(config) || config.caFile !== undefined;
  const remedy = isBeingSecured
    ? 'run `funkctl secure` once all nodes have a certificate'
    : 'set FUNKNODE_SECRET on all nodes';
  return `anyone who can reach these ports from a private network can join and control the cluster: ${remedy}, or use a firewall to restrict them to nodes and operators: ${where}`;
}

export function gossipKeyWarning({ caFile, encrypt, keyringFile }: NodeConfig): string | undefined {
  if (caFile === undefined || encrypt !== undefined || keyringFile !== undefined) return undefined;
  return 'no other node can join, because gossip uses a random key: before you add nodes, set --keyring-file with the same keys on all of them';
}

/** Returns true if gossip is encrypted in both directions. */
function isEncrypted(config: NodeConfig): boolean {
  const hasKeys = config.encrypt !== undefined || config.keyringFile !== undefined;
  return hasKeys && config.gossipVerifyIncoming && config.gossipVerifyOutgoing;
}
