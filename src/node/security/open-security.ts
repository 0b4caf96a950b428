/**
 * Establishes a node's identity at startup. The identity is read from the data directory, created for a new cluster,
 * derived from the cluster's secret, or issued by a cluster in exchange for a token.
 */
import { randomBytes, X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { ownNames } from '../../io/platform/own-names.ts';
import { setTimeout as sleep } from 'node:timers/promises';
import { ConfigError } from '../../config/config-error.ts';
import { readGossipKeys } from '../../config/gossip-keys.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { Secrets } from '../../io/cluster-secret.ts';
import { readMembership } from '../../io/storage/data-directory.ts';
import { runningProcess } from '../../io/storage/directory-lock.ts';
import { decideAmongSiblings } from '../../io/storage/sibling-slots.ts';
import {
  type CertificateAuthority,
  createCa,
  issueCertificate,
  newDomain,
  newKeyPair,
} from '../../io/tls/certificate-authority.ts';
import { CaKeys } from '../../io/tls/ca-keys.ts';
import { CurrentIdentity } from '../../io/tls/current-identity.ts';
import { isReadableByAll } from '../../io/platform/files.ts';
import { IdentityDirectory, parseCertificateIdentity, type StoredIdentity } from '../../io/tls/identity-directory.ts';
import { OwnCertificateError, type OwnCertificateFiles, OwnCertificates } from '../../io/tls/own-certificates.ts';
import { deriveDomain, deriveTrust } from '../../io/tls/secret-trust.ts';
import type { PlainConnections, TlsMaterial } from '../../io/tls/tls-identity.ts';
import { fingerprintOf, parseToken } from '../../io/tls/token-text.ts';
import { readUserFile, SECRET_BYTES_MAX } from '../../io/user-file.ts';
import type { GossipChecks } from '../../core/swim/swim.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { accordingToClock, reportsClock } from '../../io/tls/clock-text.ts';
import { secretTag } from '../../model/security/secret-change.ts';
import { type Identity, allowsRole, isSecretDomain } from '../../model/security/identity.ts';
import { type ClusterId, type NodeId, nodeIdOf } from '../../model/ids.ts';
import type { Configuration } from '../../model/cluster/log.ts';
import { formatDuration } from '../../model/text/durations.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { clusterOfSavedList } from './revocation-list.ts';
import { SECURED_DATA_PROBLEM } from './secured-data.ts';
import { saveRound, readSavedRound, laterRound } from './secure-rounds.ts';

const GOSSIP_KEY_BYTES = 32;
/** The largest clock difference that does not cause a warning. */
const CLOCK_TOLERANCE_MS = 60_000;
/** The polling interval while waiting for the system clock to be set. */
const CLOCK_POLL_MS = 500;
/** A clock that shows a time before this date is certainly wrong, so the problem is not with the certificate. */
const CLOCK_UNSET_BEFORE = Date.UTC(2025, 0);
/**
 * The maximum number of other nodes to query for the current round while a running cluster is being secured, and the
 * timeout for those queries.
 */
const QUERIED_NODES_MAX = 16;
const QUERY_TIMEOUT_MS = 3_000;

export interface SecurityStart {
  readonly config: NodeConfig;
  readonly nodeId: NodeId;
  /** The directory where the identity is stored, or undefined to keep it only in memory. */
  readonly dataDir: string | undefined;
  /** The cluster that the node's data belongs to. */
  readonly clusterId: ClusterId | undefined;
  /** The latest Raft configuration in the node's data. */
  readonly configuration: Configuration | undefined;
  /** The gossip addresses that the node saved in a previous run. */
  readonly peers: readonly Endpoint[];
  readonly logger: Logger;
  /** Returns the current time in Unix milliseconds. */
  readonly now: () => number;
  /** Lets tests set the lifetime of renewed and issued certificates. Default: 90 days. */
  readonly certificateLifetimeMs?: number | undefined;
  /** Called when changed certificate files are rejected. */
  readonly onReloadFailed?: () => void;
  /** Aborts the wait to join a cluster. */
  readonly signal: AbortSignal;
}

export interface NodeSecurity {
  readonly identity: CurrentIdentity;
  /** The CA keys that a voter uses to sign certificates. */
  readonly keys: CaKeys;
  /** The identity's directory, or undefined if the identity is kept only in memory. */
  readonly directory: IdentityDirectory | undefined;
  /**
   * The configuration, including the settings that are derived from the identity. These are the gossip keyring file,
   * and whether this node creates the cluster.
   */
  readonly config: NodeConfig;
  /** The gossip keys, if the node does not have a keyring file. */
  readonly gossipKeys: readonly Uint8Array[] | undefined;
  /** Whether this node has secured its cluster, but authentication is not enforced yet. */
  readonly isUnfinished: boolean;
  /**
   * Returns the gossip encryption settings for a given round of the procedure that secures a running cluster. Returns
   * undefined if the user manages the gossip keys, in which case the settings do not change.
   */
  readonly gossipChecksForRound: (plain: PlainConnections) => GossipChecks | undefined;
  /** The value of `fn.secret`, if the node has a secret. */
  readonly secretTag?: string;
  /** The user-supplied certificates, if they are in use. */
  readonly own?: OwnCertificates;
}

/**
 * Loads or obtains the node's identity. Resolves with undefined for a node that is not secured. Rejects with
 * {@link ConfigError} if the identity does not match the settings or the cluster rejects the token, and with
 * `IdentityFolderError` if the identity's files cannot be used.
 */
export async function openSecurity(start: SecurityStart): Promise<NodeSecurity | undefined> {
  const { config, dataDir, clusterId, logger } = start;
  const { caFile, certFile, keyFile, peerTrustedCaFile, peerCertFile, peerKeyFile } = config;
  if (caFile !== undefined && certFile !== undefined && keyFile !== undefined)
    return await own({ caFile, certFile, keyFile, peerTrustedCaFile, peerCertFile, peerKeyFile }, start);
  const directory = dataDir === undefined ? undefined : new IdentityDirectory(dataDir);
  const kept = directory?.read();
  if (config.secret !== undefined) return await fromSecret(config.secret, start, directory, kept);
  // A node that has joined with a token has stored the gossip keys.
  if (directory !== undefined && isSecretDomain(kept?.identity.domain) && !existsSync(directory.gossipKeysFile))
    throw new ConfigError([
      `secret: ${directory.path} belongs to a cluster with a secret, which this node needs at every start: ` +
        'set FUNKNODE_SECRET or FUNKNODE_SECRET_FILE',
    ]);
  // The token's file may be deleted once the node has joined.
  const isNeeded = (given: string): boolean => kept === undefined || isToken(given) || existsSync(given);
  const token =
    config.token !== undefined && isNeeded(config.token) ? readTokenOption(config.token, logger) : undefined;
  if (config.token !== undefined && token === undefined)
    logger.log('info', 'security', { text: 'the token file does not exist, so this node uses its stored certificate' });
  if (directory !== undefined && kept !== undefined) {
    for (const text of directory.restrictPermissions()) logger.log('warn', 'security', { text });
    checkIdentityOwner(directory, kept, start);
    checkWayBack(directory, start);
    // A voter can replace its own certificate, but not the CA.
    const remedy =
      kept.authority === undefined
        ? `move ${directory.path} away and start the node with a new --token`
        : 'stop all nodes, move tls/ out of each data directory, and follow "Replacing all certificates" in docs/guides/certificates.md; the data is kept';
    await waitUntilValid(start, (kept.authority ?? kept.material).certificate, { path: directory.path, remedy });
    // Either the cluster rotated its CA while this node was down, or the token is for a different cluster.
    if (token !== undefined && !matchesTrustedCa(token, kept)) return await rejoin(start, directory, token, kept);
    const unusableReason = findCertificateProblem(kept, start);
    const usable =
      unusableReason === undefined ? kept : kept.authority && renewed(kept.authority, directory, kept, start);
    if (usable !== undefined)
      return secured(
        { ...start, plain: await fetchSecuringRound(start, usable.material) },
        directory,
        usable,
        undefined,
      );
    const unlessClock = reportsClock(unusableReason ?? '') ? 'correct the clock if it is wrong, or else ' : '';
    if (token === undefined)
      throw new ConfigError([
        `${unusableReason}: ${unlessClock}start the node once with a --token from "funkctl token create"`,
      ]);
  }
  if (token !== undefined) return await join(start, directory, token);
  if (!config.secure) {
    if (hasRunSecured(start)) throw new ConfigError([SECURED_DATA_PROBLEM]);
    if (config.httpsUrl !== undefined)
      throw new ConfigError([
        `the listen URL ${config.httpsUrl} requires TLS, but this node has no certificate: ` +
          'use a secret, --secure, --token, or --ca-file with --cert-file and --key-file, or change the URL to http',
      ]);
    if (config.plainConnections === 'refused') return undefined;
    throw new ConfigError([
      'plain-connections: this node has no certificate yet: ' +
        'set FUNKNODE_SECRET, or use --secure on the first node of the cluster and --token on the others',
    ]);
  }
  if (clusterId === undefined) {
    if (config.join.length > 0)
      throw new ConfigError([
        'secure: this option would create a new cluster, because this node does not belong to one: ' +
          'to join the cluster at --join, use --token',
      ]);
    if (config.bootstrapExpect !== undefined)
      throw new ConfigError([
        'secure: cannot be combined with --bootstrap-expect: the first node creates ' +
          'the cluster immediately, and the others join it with --token',
      ]);
    if (config.zeroconf) await checkNoExistingCluster(start);
  }
  // In a running cluster, the other nodes have no certificates yet.
  const isRunning = clusterId !== undefined && !isAlone(start);
  const plain = isRunning ? 'sent' : 'refused';
  const create = (): NodeSecurity => {
    saveRound(dataDir, plain);
    return createSecuredCluster({ ...start, plain }, directory);
  };
  const usesDefaultDirectory = dataDir !== undefined && config.dataDir === undefined;
  if (clusterId !== undefined || !config.zeroconf || !usesDefaultDirectory) return create();
  // Workers that start at the same time do not see each other through mDNS.
  return await decideAmongSiblings(dataDir, async (siblings) => {
    await checkNoSecuredSibling(config, siblings);
    return create();
  });
}

/** A node can still return to plaintext while its running cluster is being secured. */
function hasRunSecured({ dataDir, clusterId }: SecurityStart): boolean {
  if (dataDir === undefined || clusterId === undefined) return false;
  return clusterOfSavedList(dataDir) === clusterId && (readSavedRound(dataDir) ?? 'refused') === 'refused';
}

/**
 * Issues a new certificate at every start. The data directory gets neither the CA's key nor the gossip key. Of the stored
 * certificate, only `since` is kept, so that a restart does not undo the node's removal.
 */
async function fromSecret(
  secrets: Secrets,
  start: SecurityStart,
  directory: IdentityDirectory | undefined,
  kept: StoredIdentity | undefined,
): Promise<NodeSecurity> {
  const { config, nodeId, dataDir, now, logger } = start;
  if (kept !== undefined && !isSecretDomain(kept.identity.domain))
    throw new ConfigError([
      `secret: ${directory?.path} belongs to a cluster that was secured without a secret: start the node without ` +
        'one, or stop all nodes and move tls/ out of each data directory; the data is kept',
    ]);
  for (const text of directory?.restrictPermissions() ?? []) logger.log('warn', 'security', { text });
  const { authority, authorities, domain, gossipKeys } = deriveTrust(secrets);
  await waitUntilValid(start, authority.certificate);
  const stored = kept?.identity.kind === 'node' && kept.identity.nodeId === nodeId ? kept.identity : undefined;
  const since = stored?.since;
  // A lower role would not restrict a node that has the CA's key.
  const identity: Identity = { kind: 'node', domain, role: 'voter', nodeId, ...(since !== undefined && { since }) };
  const material = { ...ownCertificate(authority, identity, { config, now: now() }), authorities, domain };
  const save = (): void => directory?.create({ material, authority: undefined }, []);
  if (kept === undefined && dataDir !== undefined && config.dataDir === undefined)
    await decideAmongSiblings(dataDir, async (siblings) => {
      await checkSiblingsShareSecret(secrets, start, siblings);
      save();
    });
  // An ordinary restart writes nothing, so that it works on a full disk.
  else if (stored?.domain !== domain) save();
  const plain = await fetchSecuringRound(start, material);
  const domains = secrets.map(deriveDomain);
  return {
    ...secured({ ...start, plain }, undefined, { identity, material, authority }, gossipKeys),
    directory,
    secretTag: secretTag(domains, kept && newerDomain(domains, kept)),
  };
}

/**
 * Returns the domain of the secret that the node is changing to, if its directory shows that. The directory is written
 * when the node first signs with a secret, so it predates the second secret in step 1, and has the other one in step 2.
 */
function newerDomain([first, second]: readonly string[], { identity, material }: StoredIdentity): string | undefined {
  if (second === undefined) return undefined;
  if (identity.domain === second) return first;
  const wasTrusted = material.authorities.some((one) => new X509Certificate(one).subject.includes(second));
  return identity.domain === first && !wasTrusted ? second : undefined;
}

/**
 * Throws if a running node with a default directory has another secret or none. Otherwise, a reload that starts each new
 * worker before it stops an old one would replace an unsecured cluster with an empty one.
 */
async function checkSiblingsShareSecret(
  secrets: Secrets,
  { config, clusterId }: SecurityStart,
  siblings: readonly string[],
): Promise<void> {
  const domains = secrets.map(deriveDomain);
  const mayBeSecuring = clusterId !== undefined || config.plainConnections !== 'refused';
  for (const path of siblings) {
    const domain = new IdentityDirectory(path).storedDomain;
    // A sibling that has neither a certificate nor a cluster may be starting with the same secret.
    const isCompatible =
      domain === undefined ? mayBeSecuring || readMembership(path) === undefined : domains.includes(domain);
    if (isCompatible || (await runningProcess(path)) === undefined) continue;
    const remedy =
      domain === undefined ? 'follow "Securing a running cluster" in docs/guides/security.md' : 'correct the secret';
    throw new ConfigError([
      `secret: the node in ${path} has the same cluster name, but not the same secret: ` +
        `${remedy}, or use a different --cluster-name for a separate cluster`,
    ]);
  }
}

/**
 * Returns true if `secure` makes the node create the cluster. That includes the start after an interrupted first one,
 * but not a node that has been a member and has lost its log, as after `recover rejoin`.
 */
function createsCluster(directory: IdentityDirectory | undefined, { config, clusterId }: SecurityStart): boolean {
  return config.secure && clusterId === undefined && config.join.length === 0 && (directory?.isUnfinished ?? true);
}

function canFindPeers({ config, peers }: SecurityStart): boolean {
  return config.join.length > 0 || config.zeroconf || peers.length > 0;
}

/** Throws if a former member has lost its log, and still has only the options with which it created the cluster. */
function checkWayBack(directory: IdentityDirectory, start: SecurityStart): void {
  const { config, clusterId } = start;
  if (!config.secure || clusterId !== undefined || config.bootstrap) return;
  if (createsCluster(directory, start) || canFindPeers(start)) return;
  throw new ConfigError([
    `secure: this node has a certificate in ${directory.path} but no log, so it does not create a second cluster: ` +
      'use --join host:port or --zeroconf to rejoin its cluster, or an empty --data-dir to create a new one',
  ]);
}

/**
 * Returns true if the node's data mentions no other node. A node that stops may pass its vote on, so the only voter can
 * be another node, and the saved addresses can be a few seconds old.
 */
function isAlone({ nodeId, configuration, peers }: SecurityStart): boolean {
  if (configuration === undefined || peers.length > 0) return false;
  const { voters, votersOutgoing, learners } = configuration;
  return [...voters, ...votersOutgoing, ...learners].every((member) => nodeIdOf(member) === nodeId);
}

/**
 * Throws if a sibling directory already has a secured cluster. A node with an explicit ID may start a new cluster next
 * to the directory of a stopped one.
 */
async function checkNoSecuredSibling({ clusterName, nodeId }: NodeConfig, siblings: readonly string[]): Promise<void> {
  for (const path of siblings.filter((one) => existsSync(new IdentityDirectory(one).path))) {
    if (nodeId !== undefined && (await runningProcess(path)) === undefined) continue;
    throw new ConfigError([
      `secure: the node in ${path} already belongs to a secured cluster named ${clusterName}, and this option would create a second one. ` +
        'Only the first node uses "secure": for other nodes and workers, set "token" to a token from "funkctl token create". ' +
        'If that node no longer exists, delete its directory',
    ]);
  }
}

/**
 * Determines the current round while a running cluster is being secured. A node that was down during the procedure gets
 * the round from the other nodes.
 */
async function fetchSecuringRound(start: SecurityStart, material: TlsMaterial): Promise<PlainConnections> {
  const { config, dataDir } = start;
  const savedRound = readSavedRound(dataDir) ?? config.plainConnections;
  if (savedRound === 'refused') return savedRound;
  const [{ findJoinAddresses: addressesOf }, { connectManagement }, { parsePlainConnections: plainConnectionsOf }] =
    await Promise.all([
      import('./join-by-token.ts'),
      import('../../client/client.ts'),
      import('../../client/certificate-request.ts'),
    ]);
  const configured = (await addressesOf(config, false, start.signal)).endpoints;
  const requests = [...configured, ...start.peers].slice(0, QUERIED_NODES_MAX).map(async (at) => {
    const client = await connectManagement(at, {
      // The members' names are not known yet. The request contains no secret, and a response can only end plaintext.
      credentials: { ...material, isNode: () => true },
      timeoutMs: QUERY_TIMEOUT_MS,
      signal: start.signal,
    });
    return plainConnectionsOf(await client.whoAmI().finally(() => client.close()));
  });
  const responses = (await Promise.allSettled(requests)).flatMap((one) =>
    one.status === 'fulfilled' ? [one.value] : [],
  );
  const plain = responses.reduce(laterRound, savedRound);
  saveRound(dataDir, plain);
  return plain;
}

/**
 * Returns the directory where a node without a log stores its identity, which is `--data-dir`. Without that option, the
 * identity is kept only in memory.
 */
export function identityHome({ kind, inMemory, dataDir }: NodeConfig): string | undefined {
  return kind === 'voter' || inMemory ? undefined : dataDir;
}

/**
 * Returns the node ID from the stored certificate for a node without a log. Such a node must use the ID in its
 * certificate.
 */
export function storedNodeId(config: NodeConfig): NodeId | undefined {
  const home = identityHome(config);
  const kept = home === undefined ? undefined : new IdentityDirectory(home).read();
  return kept?.identity.kind === 'node' ? kept.identity.nodeId : undefined;
}

/** Returns the addresses and host names that clients may use to reach the node. */
export function hostsOf({ endpoints, interface: on, consoleName }: NodeConfig): readonly string[] {
  const hosts = [
    on.address,
    on.defaultAddress ?? on.address,
    hostname(),
    ...ownNames().names,
    ...Object.values(endpoints).map(({ advertise }) => advertise.host),
    ...consoleName,
  ];
  return [...new Set(hosts)].filter((host) => /^[\w.:-]+$/.test(host) && host !== '0.0.0.0' && host !== '::');
}

/** Issues a certificate for this node using its local CA key, which only voters and nodes with a secret have. */
export function ownCertificate(
  authority: CertificateAuthority,
  identity: Identity,
  { config, now, lifetimeMs }: { readonly config: NodeConfig; readonly now: number; readonly lifetimeMs?: number },
): Pick<TlsMaterial, 'certificate' | 'key'> {
  const { privateKey, publicKey } = newKeyPair();
  const request = { identity, publicKey, hosts: hostsOf(config), now, ...(lifetimeMs !== undefined && { lifetimeMs }) };
  return { certificate: issueCertificate(authority, request), key: privateKey };
}

async function own(files: OwnCertificateFiles, start: SecurityStart): Promise<NodeSecurity> {
  const { logger, now, onReloadFailed } = start;
  const { peerCertAllowedCn, peerCertAllowedHostname, encrypt, keyringFile } = start.config;
  const names = { peerCertAllowedCn, peerCertAllowedHostname };
  try {
    const certificates = await OwnCertificates.open(files, { logger, now, onReloadFailed, names });
    const { identity } = certificates;
    // The ports open before gossip starts.
    identity.setMembers([]);
    identity.setPlaintextMode(await fetchSecuringRound(start, identity.material));
    const parts = {
      identity,
      keys: new CaKeys(undefined, undefined),
      directory: undefined,
      // Only a single-member cluster may omit the key. A random one keeps everyone else out of gossip.
      gossipKeys: (encrypt ?? keyringFile) === undefined ? [new Uint8Array(randomBytes(GOSSIP_KEY_BYTES))] : undefined,
      isUnfinished: false,
    };
    return { ...parts, config: start.config, gossipChecksForRound: () => undefined, own: certificates };
  } catch (error) {
    if (error instanceof OwnCertificateError) throw new ConfigError([error.message]);
    throw error;
  }
}

function isToken(given: string): boolean {
  return /^\s*fnk\d/i.test(given) && !existsSync(given);
}

function readTokenOption(given: string, logger: SecurityStart['logger']): string {
  if (isToken(given)) return checkedToken(given);
  const text = readUserFile(given, { bytesMax: SECRET_BYTES_MAX });
  if (typeof text === 'string') {
    if (isReadableByAll(given))
      logger.log('warn', 'security', {
        text: `every user of this machine can read the token in ${given}: run chmod 600 on it, or delete it once the node has joined`,
      });
    return checkedToken(text);
  }
  const code = /^cannot be read: (\w+)/.exec(text.problem)?.[1];
  // A value that is not a file name may be a secret, so it is not printed.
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

function matchesTrustedCa(token: string, { material }: StoredIdentity): boolean {
  const parts = parseToken(token);
  return typeof parts === 'string' || material.authorities.some((one) => fingerprintOf(one) === parts.fingerprint);
}

/** @throws {ConfigError} if the stored identity belongs to another node. */
function checkIdentityOwner(
  { path }: IdentityDirectory,
  { identity }: StoredIdentity,
  { nodeId }: SecurityStart,
): void {
  if (identity.kind !== 'node' || identity.nodeId !== nodeId)
    throw new ConfigError([
      `${path} contains a certificate for ${identity.kind === 'node' ? identity.nodeId : 'a user'}, ` +
        `but this node is ${nodeId}: move ${path} away, and start the node with --token`,
    ]);
}

/**
 * Waits until the certificate is valid. Machines without a battery-backed clock start in 1970, and get the time from
 * the network later. Rejects with the signal's abort reason.
 */
async function waitUntilValid(
  { now, logger, signal }: SecurityStart,
  certificate: string,
  stored?: { readonly path: string; readonly remedy: string },
): Promise<void> {
  const startsAt = Date.parse(new X509Certificate(certificate).validFrom);
  const clock = now();
  if (clock >= startsAt) return;
  const text =
    `this machine's clock shows ${new Date(clock).toISOString()}, which is before this ` +
    "node's certificate becomes valid: waiting until the clock is set";
  logger.log('warn', 'security', { text });
  if (stored !== undefined && clock > CLOCK_UNSET_BEFORE)
    logger.log('warn', 'security', {
      text: `if the clock is correct, the certificate in ${stored.path} was issued by a node whose clock was ahead: wait until ${new Date(startsAt).toISOString()}, or ${stored.remedy}`,
    });
  while (now() < startsAt) await sleep(CLOCK_POLL_MS, undefined, { signal }).catch(() => signal.throwIfAborted());
}

/** Returns the reason why this node's certificate can no longer be used, if there is one. */
function findCertificateProblem(
  { material, identity }: StoredIdentity,
  { config, now }: SecurityStart,
): string | undefined {
  const role = identity.kind === 'node' ? identity.role : 'non-member';
  if (!allowsRole(role, config.kind))
    return `this node's certificate is for a ${role}, but the node is configured as a ${config.kind}`;
  const { validFrom, validTo: endsAt } = new X509Certificate(material.certificate);
  // This happens if a voter issued its own certificate while its clock was ahead.
  const clock = accordingToClock('this machine', now());
  if (now() < Date.parse(validFrom)) return `this node's certificate is not valid before ${validFrom}, ${clock}`;
  return now() < Date.parse(endsAt) ? undefined : `this node's certificate expired on ${endsAt}, ${clock}`;
}

/**
 * Throws if mDNS finds a cluster with the same name. With `--secure`, this node would create a second cluster, which
 * the first would never join.
 */
async function checkNoExistingCluster({ config, signal }: SecurityStart): Promise<void> {
  const { discoverNodesByMdns: nodesInSight } = await import('./join-by-token.ts');
  const [other] = await nodesInSight(config, { isThorough: false, signal });
  if (other === undefined) return;
  throw new ConfigError([
    `secure: a cluster named ${config.clusterName} already exists, with a node at ` +
      `${formatEndpoint(other)}. To join it, start this node with a --token from "funkctl token ` +
      'create"; to create a separate cluster, use a different --cluster-name',
  ]);
}

/** The startup options, together with the mode for plaintext connections. */
type ResolvedSecurityStart = SecurityStart & { readonly plain: PlainConnections };

function createSecuredCluster(start: ResolvedSecurityStart, directory: IdentityDirectory | undefined): NodeSecurity {
  const { config, nodeId, now } = start;
  const domain = newDomain();
  const authority = createCa(domain, now());
  const identity: Identity = { kind: 'node', domain, role: 'voter', nodeId };
  const material = {
    ...ownCertificate(authority, identity, { config, now: now() }),
    authorities: [authority.certificate],
    domain,
  };
  const present = readGossipKeys(config);
  const hasKeys = typeof present !== 'string' && present.length > 0;
  const gossipKeys = hasKeys ? present : [new Uint8Array(randomBytes(GOSSIP_KEY_BYTES))];
  directory?.create({ material, authority }, gossipKeys, { isUnfinished: true });
  return { ...secured(start, directory, { identity, material, authority }, gossipKeys), isUnfinished: true };
}

function renewed(
  authority: CertificateAuthority,
  directory: IdentityDirectory,
  { identity, material, nextAuthority }: StoredIdentity,
  { config, now }: SecurityStart,
): StoredIdentity {
  const next = { ...material, ...ownCertificate(authority, identity, { config, now: now() }) };
  directory.renew(next);
  return { identity, material: next, authority, nextAuthority };
}

async function rejoin(
  start: SecurityStart,
  directory: IdentityDirectory,
  token: string,
  kept: StoredIdentity,
): Promise<NodeSecurity> {
  if (canFindPeers(start)) return await join(start, directory, token, kept);
  throw new ConfigError([
    `token: the token is for a different cluster than the certificates in ${directory.path}: ` +
      'omit it, or use an empty --data-dir to join as a new node. If the cluster rotated ' +
      'its CA while this node was down, specify one of its nodes with --join',
  ]);
}

/** Joins a cluster with a token. `kept` is the stored identity if the node was in the cluster before. */
async function join(
  start: SecurityStart,
  directory: IdentityDirectory | undefined,
  token: string,
  kept?: StoredIdentity,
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
  const identity = parseCertificateIdentity(material.certificate);
  if (identity === undefined)
    throw new ConfigError(['token: the certificate issued by the cluster contains no identity']);
  warnOfClockSkew(logger, clockAheadMs);
  saveRound(start.dataDir, plain);
  directory?.create({ material, authority }, gossipKeys);
  if (nextAuthority !== undefined) directory?.saveNextCa(nextAuthority);
  if (directory === undefined) {
    const text = 'this node keeps its certificate only in memory: every start requires an unexpired token';
    logger.log('info', 'security', { text });
  }
  return secured({ ...start, plain }, directory, { identity, material, authority, nextAuthority }, gossipKeys);
}

function warnOfClockSkew(logger: Logger, aheadMs: number): void {
  if (Math.abs(aheadMs) <= CLOCK_TOLERANCE_MS) return;
  const offset = formatDuration(Math.round(Math.abs(aheadMs) / 60_000) * 60_000);
  const text =
    `this machine's clock is ${offset} ${aheadMs > 0 ? 'behind' : 'ahead of'} the cluster's clock: correct it, because ` +
    'certificate and token validation depends on accurate time';
  logger.log('warn', 'security', { text });
}

function secured(
  start: ResolvedSecurityStart,
  directory: IdentityDirectory | undefined,
  { material, authority, nextAuthority }: StoredIdentity,
  gossipKeys: readonly Uint8Array[] | undefined,
): NodeSecurity {
  const { config, plain } = start;
  const hasOwnKeys = config.encrypt !== undefined || config.keyringFile !== undefined;
  const keyringFile = hasOwnKeys ? config.keyringFile : directory?.gossipKeysFile;
  const { verifyIncoming, verifyOutgoing } = gossipChecks(plain);
  const checks = { gossipVerifyIncoming: verifyIncoming, gossipVerifyOutgoing: verifyOutgoing };
  return {
    identity: new CurrentIdentity(material, plain),
    keys: new CaKeys(directory, authority, nextAuthority),
    directory,
    isUnfinished: directory?.isUnfinished === true,
    gossipChecksForRound: (round) => (hasOwnKeys ? undefined : gossipChecks(round)),
    config: {
      ...config,
      ...(!hasOwnKeys && checks),
      keyringFile,
      bootstrap: config.bootstrap || createsCluster(directory, start),
    },
    gossipKeys: hasOwnKeys || keyringFile !== undefined ? undefined : gossipKeys,
  };
}

/**
 * Gossip encryption follows the same rounds as connections. Gossip stays unencrypted while some nodes have no key yet,
 * and after that both kinds of packets are accepted for a while.
 */
function gossipChecks(plain: PlainConnections): GossipChecks {
  return { verifyIncoming: plain === 'refused', verifyOutgoing: plain !== 'sent' };
}
