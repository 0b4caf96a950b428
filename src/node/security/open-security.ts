/** The identity of a node at its start: read from its data directory, made for a new cluster, or given by a cluster for a token. */
import { randomBytes, X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { ConfigError } from '../../config/config-error.ts';
import { readGossipKeys } from '../../config/gossip-keys.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { runningProcess } from '../../io/storage/directory-lock.ts';
import { decideAmongSiblings } from '../../io/storage/sibling-slots.ts';
import { type Authority, createAuthority, issueCertificate, newDomain, newKeyPair } from '../../io/tls/authority.ts';
import { AuthorityKeys } from '../../io/tls/authority-keys.ts';
import { CurrentIdentity } from '../../io/tls/current-identity.ts';
import { IdentityFolder, identityOf, type KeptIdentity } from '../../io/tls/identity-folder.ts';
import { OwnCertificateError, type OwnCertificateFiles, OwnCertificates } from '../../io/tls/own-certificates.ts';
import type { PlainConnections, TlsMaterial } from '../../io/tls/tls-identity.ts';
import { fingerprintOf, parseToken } from '../../io/tls/token-text.ts';
import { readUserFile, SECRET_BYTES_MAX } from '../../io/user-file.ts';
import type { GossipChecks } from '../../core/swim/swim.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { type Identity, mayBe } from '../../model/identity.ts';
import type { ClusterId, NodeId } from '../../model/ids.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { clockText } from '../clock-check.ts';
import { keepRound, keptRound, laterRound } from './secure-rounds.ts';

const GOSSIP_KEY_BYTES = 32;
/** A clock that is wrong by more is worth a warning. */
const CLOCK_TOLERANCE_MS = 60_000;
/** How often a clock that is not set yet is read. */
const CLOCK_LOOK_MS = 500;
/** An earlier time is certainly wrong, so the certificate is not to blame. */
const CLOCK_UNSET_BEFORE = Date.UTC(2025, 0);
/** Other nodes that are asked how far a running cluster is secured, and how long that may take. */
const ASKED_MAX = 16;
const ASKED_MS = 3_000;

export interface SecurityStart {
  readonly config: NodeConfig;
  readonly nodeId: NodeId;
  /** Where the identity is kept; undefined: in memory alone. */
  readonly dataDir: string | undefined;
  /** Of the data that the node has. */
  readonly clusterId: ClusterId | undefined;
  /** By that data, no other node votes. */
  readonly isOnlyVoter: boolean;
  /** Gossip ports that the node remembers. */
  readonly peers: readonly Endpoint[];
  readonly logger: Logger;
  /** The application has given no logger, so `logger` reaches nobody. */
  readonly isSilent?: boolean;
  /** Milliseconds since 1970. */
  readonly now: () => number;
  /** Of certificates that are renewed or given; 90 days unless given. For tests. */
  readonly certificateLifeMs?: number | undefined;
  /** Called when changed certificate files are refused. */
  readonly onReloadFailed?: () => void;
  /** Ends the wait for a cluster to join. */
  readonly signal: AbortSignal;
}

export interface NodeSecurity {
  readonly identity: CurrentIdentity;
  /** By which voters sign. */
  readonly keys: AuthorityKeys;
  /** Undefined: in memory alone. */
  readonly folder: IdentityFolder | undefined;
  /** With what follows from the identity: the file with the keys for gossip, and who creates the cluster. */
  readonly config: NodeConfig;
  /** For a node without such a file. */
  readonly gossipKeys: readonly Uint8Array[] | undefined;
  /** This node has secured its cluster, and users are not enforced yet. */
  readonly isUnfinished: boolean;
  /** How gossip goes with the connections while a running cluster is secured; undefined: by keys of the user's own, it does not change. */
  readonly checksOf: (plain: PlainConnections) => GossipChecks | undefined;
  /** Certificates of the user's own. */
  readonly own?: OwnCertificates;
}

/**
 * Undefined for a node that is not secured.
 * Rejects with {@link ConfigError} when the identity does not fit the settings, or the cluster refuses the token; with IdentityFolderError.
 */
export async function openSecurity(start: SecurityStart): Promise<NodeSecurity | undefined> {
  const { config, dataDir, clusterId, isOnlyVoter, logger } = start;
  const { caFile, certFile, keyFile } = config;
  if (caFile !== undefined && certFile !== undefined && keyFile !== undefined)
    return await own({ caFile, certFile, keyFile }, start);
  const folder = dataDir === undefined ? undefined : new IdentityFolder(dataDir);
  const token = config.token === undefined ? undefined : tokenIn(config.token);
  const kept = folder?.read();
  if (folder !== undefined && kept !== undefined) {
    for (const text of folder.closeToOthers()) logger.log('warn', 'security', { text });
    refuseOther(folder, kept, start);
    await untilBegun(folder, kept, start);
    // The token of a cluster that has exchanged its authority while this node was away, or of another cluster.
    if (token !== undefined && !isByAuthorityOf(token, kept)) return await rejoin(start, folder, token, kept);
    const ended = useProblem(kept, start);
    const usable = ended === undefined ? kept : kept.authority && renewed(kept.authority, folder, kept, start);
    if (usable !== undefined)
      return secured({ ...start, plain: await roundOf(start, usable.material) }, folder, usable, undefined);
    if (token === undefined)
      throw new ConfigError([`${ended}: start the node once with a --token from "funkctl token create"`]);
  }
  if (token !== undefined) return await join(start, folder, token);
  if (!config.secure) {
    if (config.plainConnections === 'refused') return undefined;
    throw new ConfigError([
      'plain-connections: this node has no certificate yet: ' +
        'use --secure on the first node of the cluster, and --token on the others',
    ]);
  }
  if (clusterId === undefined) {
    if (config.join.length > 0)
      throw new ConfigError([
        'secure: this option creates a new cluster on a node that has none: to join the cluster at --join, use --token',
      ]);
    if (config.bootstrapExpect !== undefined)
      throw new ConfigError([
        'secure: cannot be combined with --bootstrap-expect: the first node creates ' +
          'the cluster immediately, and the others join it with --token',
      ]);
    if (config.zeroconf) await refuseSecond(start);
  }
  // The others have no certificate yet.
  const isRunning = clusterId !== undefined && (!isOnlyVoter || start.peers.length > 0);
  const plain = isRunning ? 'sent' : 'refused';
  const create = (): NodeSecurity => {
    keepRound(dataDir, plain);
    return found({ ...start, plain }, folder);
  };
  if (clusterId !== undefined || !config.zeroconf || dataDir === undefined || config.dataDir !== undefined)
    return create();
  // Workers that start at the same time do not see each other by mDNS.
  return await decideAmongSiblings(dataDir, async (siblings) => {
    await refuseBesideSecured(config, siblings);
    return create();
  });
}

/** A node with an id of its own may start afresh beside the directory of a stopped cluster. */
async function refuseBesideSecured({ clusterName, nodeId }: NodeConfig, siblings: readonly string[]): Promise<void> {
  for (const path of siblings.filter((one) => existsSync(new IdentityFolder(one).path))) {
    if (nodeId !== undefined && (await runningProcess(path)) === undefined) continue;
    throw new ConfigError([
      `secure: the node in ${path} already has a secured cluster named ${clusterName}, and this option would create a second one. ` +
        'Only the first node uses "secure": give other nodes and workers the option "token", from "funkctl token create". ' +
        'If that node no longer exists, delete its directory',
    ]);
  }
}

/** A node that was away while a running cluster was secured learns from the others how far they are. */
async function roundOf(start: SecurityStart, material: TlsMaterial): Promise<PlainConnections> {
  const { config, dataDir } = start;
  const begun = keptRound(dataDir) ?? config.plainConnections;
  if (begun === 'refused') return begun;
  const [{ addressesOf }, { connectManagement }, { plainConnectionsOf }] = await Promise.all([
    import('./join-by-token.ts'),
    import('../../client/client.ts'),
    import('../../client/certificate-request.ts'),
  ]);
  const told = (await addressesOf(config, false, start.signal)).endpoints;
  const asked = [...told, ...start.peers].slice(0, ASKED_MAX).map(async (at) => {
    const client = await connectManagement(at, { credentials: material, timeoutMs: ASKED_MS, signal: start.signal });
    return plainConnectionsOf(await client.whoAmI().finally(() => client.close()));
  });
  const answers = (await Promise.allSettled(asked)).flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  const plain = answers.reduce(laterRound, begun);
  keepRound(dataDir, plain);
  return plain;
}

/** A node without a log keeps its identity where `--data-dir` says; without that option, in memory alone. */
export function identityHome({ kind, inMemory, dataDir }: NodeConfig): string | undefined {
  return kind === 'voter' || inMemory ? undefined : dataDir;
}

/** Such a node has the name for which its certificate was given. */
export function keptNodeId(config: NodeConfig): NodeId | undefined {
  const home = identityHome(config);
  const kept = home === undefined ? undefined : new IdentityFolder(home).read();
  return kept?.identity.kind === 'node' ? kept.identity.nodeId : undefined;
}

/** Addresses and names by which programs may reach the node. */
export function hostsOf({ endpoints, interface: on }: NodeConfig): readonly string[] {
  const hosts = [on.address, hostname(), ...Object.values(endpoints).map(({ advertise }) => advertise.host)];
  return [...new Set(hosts)].filter((host) => /^[\w.:-]+$/.test(host) && host !== '0.0.0.0' && host !== '::');
}

/** Signed by the node itself, as only voters can. */
export function ownCertificate(
  authority: Authority,
  identity: Identity,
  { config, now, lifeMs }: { readonly config: NodeConfig; readonly now: number; readonly lifeMs?: number },
): Pick<TlsMaterial, 'certificate' | 'key'> {
  const { privateKey, publicKey } = newKeyPair();
  const request = { identity, publicKey, hosts: hostsOf(config), now, ...(lifeMs !== undefined && { lifeMs }) };
  return { certificate: issueCertificate(authority, request), key: privateKey };
}

async function own(files: OwnCertificateFiles, start: SecurityStart): Promise<NodeSecurity> {
  const { logger, now, onReloadFailed } = start;
  try {
    const certificates = await OwnCertificates.open(files, { logger, now, onReloadFailed });
    const { identity } = certificates;
    identity.treatPlain(await roundOf(start, identity.material));
    const parts = {
      identity,
      keys: new AuthorityKeys(undefined, undefined),
      folder: undefined,
      gossipKeys: undefined,
      isUnfinished: false,
    };
    return { ...parts, config: start.config, checksOf: () => undefined, own: certificates };
  } catch (error) {
    if (error instanceof OwnCertificateError) throw new ConfigError([error.message]);
    throw error;
  }
}

function tokenIn(given: string): string {
  if (/^\s*fnk\d/i.test(given) && !existsSync(given)) return checkedToken(given);
  const text = readUserFile(given, { bytesMax: SECRET_BYTES_MAX });
  if (typeof text === 'string') return checkedToken(text);
  const code = /^cannot be read: (\w+)/.exec(text.problem)?.[1];
  // A value that names no file may be a secret, so it is not printed.
  throw new ConfigError([
    code === undefined
      ? `token: ${given} ${text.problem}`
      : `token: the value is neither a token (which starts with "fnk1-") nor a readable file (${code})`,
  ]);
}

function checkedToken(text: string): string {
  const parts = parseToken(text);
  if (typeof parts === 'string') throw new ConfigError([`token: the value ${parts}`]);
  return text.trim();
}

function isByAuthorityOf(token: string, { material }: KeptIdentity): boolean {
  const parts = parseToken(token);
  return typeof parts === 'string' || material.authorities.some((one) => fingerprintOf(one) === parts.fingerprint);
}

/** @throws {ConfigError} when the kept identity is that of another node. */
function refuseOther({ path }: IdentityFolder, { identity }: KeptIdentity, { nodeId }: SecurityStart): void {
  if (identity.kind !== 'node' || identity.nodeId !== nodeId)
    throw new ConfigError([
      `${path} contains the certificate of ${identity.kind === 'node' ? identity.nodeId : 'a user'}, ` +
        `but this node is ${nodeId}: move ${path} away, and start the node with --token`,
    ]);
}

/** Machines without a battery for their clock begin in 1970, and get the time from the network later. Rejects with the reason of the signal. */
async function untilBegun(
  { path }: IdentityFolder,
  { authority, material }: KeptIdentity,
  { now, logger, signal }: SecurityStart,
): Promise<void> {
  // A voter can replace its own certificate, but not the CA.
  const certificate = authority?.certificate ?? material.certificate;
  const startsAt = Date.parse(new X509Certificate(certificate).validFrom);
  const clock = now();
  if (clock >= startsAt) return;
  const text =
    `this machine's clock shows ${new Date(clock).toISOString()}, which is before this ` +
    "node's certificate becomes valid: waiting until the clock is set";
  logger.log('warn', 'security', { text });
  const remedy =
    authority === undefined
      ? `move ${path} away and start the node with a new --token`
      : 'stop all nodes, move tls/ out of each data directory, and follow "Replacing all certificates" in the security manual; the data is kept';
  if (clock > CLOCK_UNSET_BEFORE)
    logger.log('warn', 'security', {
      text: `if the clock is correct, the certificate in ${path} was issued while a clock was ahead: wait until ${new Date(startsAt).toISOString()}, or ${remedy}`,
    });
  while (now() < startsAt) await sleep(CLOCK_LOOK_MS, undefined, { signal }).catch(() => signal.throwIfAborted());
}

/** Why a certificate of this node and cluster cannot be used any more. */
function useProblem({ material, identity }: KeptIdentity, { config, now }: SecurityStart): string | undefined {
  const role = identity.kind === 'node' ? identity.role : 'non-member';
  if (!mayBe(role, config.kind)) return `this node's certificate is for a ${role}, but its role is ${config.kind}`;
  const { validFrom, validTo: endsAt } = new X509Certificate(material.certificate);
  // By a voter for itself, whose clock was ahead.
  if (now() < Date.parse(validFrom)) return `this node's certificate is not valid before ${validFrom}`;
  return now() < Date.parse(endsAt) ? undefined : `this node's certificate expired on ${endsAt}`;
}

/** By its option this node would create a second cluster of the same name, which the first never joins. */
async function refuseSecond({ config, signal }: SecurityStart): Promise<void> {
  const { nodesInSight } = await import('./join-by-token.ts');
  const [other] = await nodesInSight(config, { isThorough: false, signal });
  if (other === undefined) return;
  throw new ConfigError([
    `secure: a cluster named ${config.clusterName} already exists, with a node at ` +
      `${formatEndpoint(other)}. To join it, start this node with a --token from "funkctl token ` +
      'create"; to create a separate cluster, use a different --cluster-name',
  ]);
}

/** With what becomes of connections without TLS. */
type DecidedStart = SecurityStart & { readonly plain: PlainConnections };

function found(start: DecidedStart, folder: IdentityFolder | undefined): NodeSecurity {
  const { config, nodeId, now } = start;
  const domain = newDomain();
  const authority = createAuthority(domain, now());
  const identity: Identity = { kind: 'node', domain, role: 'voter', nodeId };
  const material = {
    ...ownCertificate(authority, identity, { config, now: now() }),
    authorities: [authority.certificate],
    domain,
  };
  const present = readGossipKeys(config);
  const hasKeys = typeof present !== 'string' && present.length > 0;
  const gossipKeys = hasKeys ? present : [new Uint8Array(randomBytes(GOSSIP_KEY_BYTES))];
  folder?.create({ material, authority }, gossipKeys, { isUnfinished: true });
  return { ...secured(start, folder, { identity, material, authority }, gossipKeys), isUnfinished: true };
}

function renewed(
  authority: Authority,
  folder: IdentityFolder,
  { identity, material, nextAuthority }: KeptIdentity,
  { config, now }: SecurityStart,
): KeptIdentity {
  const next = { ...material, ...ownCertificate(authority, identity, { config, now: now() }) };
  folder.renew(next);
  return { identity, material: next, authority, nextAuthority };
}

async function rejoin(
  start: SecurityStart,
  folder: IdentityFolder,
  token: string,
  kept: KeptIdentity,
): Promise<NodeSecurity> {
  const { config, peers } = start;
  if (config.join.length > 0 || config.zeroconf || peers.length > 0) return await join(start, folder, token, kept);
  throw new ConfigError([
    `token: the token is for a different cluster than ${folder.path}: ` +
      'omit it, or use an empty --data-dir to join as a new node. If the cluster rotated ' +
      'its CA while this node was down, specify one of its nodes with --join',
  ]);
}

/** `kept`: of a node that was in the cluster before. */
async function join(
  start: SecurityStart,
  folder: IdentityFolder | undefined,
  token: string,
  kept?: KeptIdentity,
): Promise<NodeSecurity> {
  const { config, nodeId, clusterId, logger } = start;
  const subject = {
    clusterId,
    nodeId,
    nodeRole: config.kind,
    hosts: hostsOf(config),
    clusterName: config.clusterName,
    ...(kept && { domain: kept.identity.domain }),
  };
  const { joinByToken } = await import('./join-by-token.ts');
  const issued = await joinByToken({ ...start, token, subject });
  const { material, authority, nextAuthority, gossipKeys, clockAheadMs, plainConnections: plain } = issued;
  const identity = identityOf(material.certificate);
  if (identity === undefined)
    throw new ConfigError(['token: the certificate issued by the cluster contains no identity']);
  warnOfClock(logger, clockAheadMs);
  keepRound(start.dataDir, plain);
  folder?.create({ material, authority }, gossipKeys);
  if (nextAuthority !== undefined) folder?.keepNextAuthority(nextAuthority);
  if (folder === undefined) {
    const text = 'this node keeps its certificate only in memory: every start requires an unexpired token';
    logger.log('info', 'security', { text });
  }
  return secured({ ...start, plain }, folder, { identity, material, authority, nextAuthority }, gossipKeys);
}

function warnOfClock(logger: Logger, aheadMs: number): void {
  if (Math.abs(aheadMs) <= CLOCK_TOLERANCE_MS) return;
  const text =
    `${clockText(aheadMs)} the cluster's clock: correct it, because the ` +
    'validity of certificates and tokens depends on the time';
  logger.log('warn', 'security', { text });
}

function secured(
  { config, clusterId, plain }: DecidedStart,
  folder: IdentityFolder | undefined,
  { material, authority, nextAuthority }: KeptIdentity,
  gossipKeys: readonly Uint8Array[] | undefined,
): NodeSecurity {
  const hasOwnKeys = config.encrypt !== undefined || config.keyringFile !== undefined;
  const keyringFile = hasOwnKeys ? config.keyringFile : folder?.gossipKeysFile;
  const { verifyIncoming, verifyOutgoing } = gossipChecks(plain);
  const checks = { gossipVerifyIncoming: verifyIncoming, gossipVerifyOutgoing: verifyOutgoing };
  return {
    identity: new CurrentIdentity(material, plain),
    keys: new AuthorityKeys(folder, authority, nextAuthority),
    folder,
    isUnfinished: folder?.isUnfinished === true,
    checksOf: (round) => (hasOwnKeys ? undefined : gossipChecks(round)),
    // A node that was interrupted at its first start creates the cluster at its second.
    config: {
      ...config,
      ...(!hasOwnKeys && checks),
      keyringFile,
      bootstrap: config.bootstrap || (config.secure && clusterId === undefined),
    },
    gossipKeys: hasOwnKeys || keyringFile !== undefined ? undefined : gossipKeys,
  };
}

/** Gossip goes with the connections: while some nodes have no key yet, it is plain, and later both kinds are read. */
function gossipChecks(plain: PlainConnections): GossipChecks {
  return { verifyIncoming: plain === 'refused', verifyOutgoing: plain !== 'sent' };
}
