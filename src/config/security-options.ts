/** Options by which a cluster is secured: with an authority of its own and tokens, or with certificates of the user's. Keys for gossip of the user's, too. */
import type { NodeConfig } from './node-config.ts';
import { type Option, option, type OptionTable, switchOption } from './option.ts';
import type { OptionKey, OptionValues } from './option-table.ts';
import { choice, gossipKey, matching } from './option-values.ts';

type PlainConnections = 'sent' | 'accepted' | 'refused';

export interface SecurityValues {
  /** Creates a secured cluster. Without effect on a node that has an identity. */
  readonly secure: boolean;
  /** A token, or the name of a file that has one. Secret. Without effect on a node that has an identity. */
  readonly token: string | undefined;
  readonly caFile: string | undefined;
  readonly certFile: string | undefined;
  readonly keyFile: string | undefined;
  /** Of management alone, where no `caFile` is given. */
  readonly tls: boolean;
  /** Where a node with certificates of the user's own begins, unless it has been told to go on since. */
  readonly plainConnections: PlainConnections;
  /** Secret. */
  readonly encrypt: Uint8Array | undefined;
  readonly keyringFile: string | undefined;
}

export const SECURITY_OPTIONS: OptionTable<SecurityValues> = {
  secure: switchOption(false, {
    group: 'Security',
    text: 'create a secured cluster, with TLS on every port and a credential required for every request. Use it for the first start of the first node, which prints the command for the others. On a node of a running cluster, it starts securing that cluster',
  }),
  token: option(matching(/^\S[^\0\n]*$/).optional(), {
    group: 'Security',
    text: 'token with which a node joins a secured cluster on its first start; create one with `funkctl token create`. Pass a file that contains the token to keep it out of the process list',
    expected: 'a token starting with fnk1-, or a file',
    valueName: 'token',
    fallback: 'none',
    isSecret: true,
  }),
  caFile: fileOption(
    'certificates of your own CA, in PEM format; nodes and users must present a certificate signed by it',
    'ca.crt',
  ),
  certFile: fileOption(
    "this node's certificate, signed by your own CA and followed by any intermediates, in PEM format",
    'tls.crt',
  ),
  keyFile: fileOption('private key for --cert-file, in PEM format', 'tls.key'),
  tls: switchOption(false, {
    group: 'Security',
    text: 'enable TLS on the management port only; use it with --cert-file and --key-file, and without --ca-file. The certificate file must contain the chain up to the CA; pass the last certificate to `funkctl --ca-file`',
    isAdvanced: true,
  }),
  plainConnections: option(choice(['refused', 'accepted', 'sent']).default('refused'), {
    group: 'Security',
    text: 'stage of migrating a running cluster to your own certificates: sent connects without TLS and accepts both; accepted connects with TLS and accepts both; refused allows only TLS. `funkctl secure` completes the migration',
    expected: 'refused, accepted or sent',
    valueName: 'stage',
    fallback: 'refused',
    isAdvanced: true,
  }),
  encrypt: option(gossipKey().optional(), {
    group: 'Security',
    text: 'encrypt gossip with this key, which must be the same on all nodes; later key changes are lost on restart unless you use --keyring-file',
    expected: 'a key of 16, 24 or 32 bytes in base64',
    valueName: 'key',
    fallback: 'gossip is not encrypted',
    isSecret: true,
  }),
  keyringFile: option(matching(/^.+$/).optional(), {
    group: 'Security',
    text: 'encrypt gossip with the keys in this file, a JSON array with the primary key first; key changes are saved to it',
    expected: 'a file',
    valueName: 'file',
    fallback: 'gossip is not encrypted',
  }),
};

/** `usual`: the name that cert-manager gives the file. */
function fileOption(text: string, usual: string): Option<string | undefined> {
  const described = `${text} (${usual} in cert-manager). Reloaded when it changes`;
  const meta = { text: described, expected: 'a file', valueName: 'file', fallback: 'none' };
  return option(matching(/^.+$/).optional(), { group: 'Security', ...meta });
}

export function securityProblems(
  config: NodeConfig,
  values: OptionValues,
  placeOf: (key: OptionKey) => string,
): string[] {
  const { secure, token, caFile, certFile, keyFile } = config;
  const [first, second] = [placeOf('secure'), placeOf('token')];
  const problems: string[] = [];
  const given = [caFile, certFile, keyFile].filter((path) => path !== undefined).length;
  const isForManagement = config.tls && caFile === undefined;
  const [own, key] = [placeOf('certFile'), placeOf('keyFile')];
  if (isForManagement && given !== 2) problems.push(`${placeOf('tls')}: requires ${own} and ${key}`);
  else if (!isForManagement && given % 3 !== 0)
    problems.push(
      `${placeOf('caFile')}, ${own} and ${key}: set all three or none; for TLS on the management port only, use ${placeOf('tls')} with the last two`,
    );
  if (given === 3 && config.encrypt === undefined && config.keyringFile === undefined)
    problems.push(
      `${placeOf('certFile')}: gossip does not use TLS, so it also requires a key: set ${placeOf('keyringFile')} with the same keys on all nodes; "funkctl keygen" generates a key`,
    );
  if (given > 0 && (secure || token !== undefined))
    problems.push(
      `${secure ? first : second}: cannot be used with ${placeOf('certFile')}: use either the built-in CA or your own`,
    );
  if (secure && token !== undefined)
    problems.push(`${first} creates a cluster, and ${second} joins one: use one or the other, not both`);
  if (secure && config.kind !== 'voter')
    problems.push(`${first}: only a voter can create a cluster, and ${placeOf('role')} is ${config.kind}`);
  if ((secure || token !== undefined) && values.etcdEndpoints.length > 0)
    problems.push(
      `${secure ? first : second}: cannot be used with ${placeOf('etcdEndpoints')}, which cannot store users and tokens; use your own certificates instead, with ${placeOf('certFile')}`,
    );
  return problems;
}
