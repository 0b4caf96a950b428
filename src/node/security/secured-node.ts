/**
 * Manages a secured node's identity while the node runs. It renews the certificate, issues certificates to other nodes
 * and users, and secures the cluster if this node created it.
 */
import { StoppedError } from '../../api/handle-errors.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { TlsMaterial } from '../../io/tls/tls-identity.ts';
import { contained } from '../../model/node/contained-failures.ts';
import type { NodeId } from '../../model/ids.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { CertificateIssuer } from '../../io/tls/certificate-issuer.ts';
import type { CurrentIdentity } from '../../io/tls/current-identity.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { Logger } from '../../model/ports/logger.ts';
import type { ManagementServerOptions } from '../../servers/management/server-options.ts';
import { CaFollower } from './ca-follower.ts';
import type { UserAccess } from '../../servers/access/user-access.ts';
import { CertificateRenewal } from './certificate-renewal.ts';
import { GossipKeys } from './gossip-keys.ts';
import { followJoinRevision } from './join-revision.ts';
import { LocalNodeHandle } from '../local-node-handle.ts';
import { LocalStoreAccess } from '../local-store-access.ts';
import type { NodeLoop } from '../node-loop.ts';
import { type NodeSecurity, openSecurity, type SecurityStart } from './open-security.ts';
import { checkPeerCertificates } from './peer-certificates.ts';
import { secureOnceLeaderKnown } from './secure-cluster.ts';
import { SecureRounds } from './secure-rounds.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { parseCertificate } from '../../io/tls/node-certificates.ts';
import type { AuthView } from '../../model/security/auth.ts';
import { TAG_CLUSTER_ID, TAG_PLAIN, TAG_SECRET } from '../../model/gossip/tags.ts';
import { certificateTags } from '../own-tags.ts';
import { NodeRevocation } from './node-revocation.ts';
import { securedDataMarker } from './secured-data.ts';
import { hasSecuredMark } from '../../model/security/secured-mark.ts';
import { RevocationList } from './revocation-list.ts';
import { errorMessage } from '../../model/text/error-text.ts';

/** The interval at which the leader updates the revocation records. */
const REVOCATION_CHECK_MS = 5_000;

const NO_KEY_ACCESS =
  "a non-member's certificate does not grant access to keys: connect to another node with a user " +
  'credential, or start this node with --role non-voter --no-shards and a token for that role';

export interface RunningDependencies {
  readonly handle: LocalNodeHandle;
  readonly loop: NodeLoop;
  readonly access: UserAccess;
  /** Returns the configuration, including the node's current addresses. */
  readonly config: () => NodeConfig;
}

export class SecuredNode implements AsyncDisposable {
  readonly #security: NodeSecurity;
  readonly #rounds: SecureRounds;
  readonly #revoked: RevocationList;
  readonly #logger: Logger;
  readonly #now: () => number;
  readonly #lifetimeMs: number | undefined;
  readonly #peers: readonly Endpoint[];
  #renewal: CertificateRenewal | undefined;
  #follower: CaFollower | undefined;
  #endPeerCheck: () => void = () => undefined;
  #followMark: () => void = () => undefined;
  #endSecuring: () => void = () => undefined;
  #revocationCheck: NodeJS.Timeout | undefined;
  /** Publishes the tags for the current certificate. It does nothing until the node has joined gossip. */
  #announce: () => void = () => undefined;

  private constructor(security: NodeSecurity, start: SecurityStart) {
    const { logger, now, dataDir, peers, certificateLifetimeMs } = start;
    this.#lifetimeMs = certificateLifetimeMs;
    this.#peers = peers;
    this.#security = security;
    this.#rounds = new SecureRounds({ identity: security.identity, dataDir, logger });
    this.#revoked = new RevocationList(security.identity, dataDir, logger);
    if (start.config.kind === 'voter' && start.clusterId === undefined) this.#revoked.forget();
    this.#logger = logger;
    this.#now = now;
  }

  /**
   * Opens the node's identity. Resolves with undefined for a node that is not secured. Rejects with the same errors as
   * {@link openSecurity}.
   */
  static async open(start: SecurityStart): Promise<SecuredNode | undefined> {
    const security = await openSecurity(start);
    return security && new SecuredNode(security, start);
  }

  get identity(): CurrentIdentity {
    return this.#security.identity;
  }

  /** The configuration, including the settings that are derived from the identity. */
  get config(): NodeConfig {
    return this.#security.config;
  }

  /** The gossip keys, if the node does not have a keyring file. */
  get gossipKeys(): readonly Uint8Array[] | undefined {
    return this.#security.gossipKeys;
  }

  /** The tags that describe the node's certificate. */
  get trustTags(): Map<string, string> {
    const { material, plain } = this.identity;
    const { secretTag } = this.#security;
    const tags = certificateTags(material, this.#revoked.validAt).set(TAG_PLAIN, plain);
    return secretTag === undefined ? tags : tags.set(TAG_SECRET, secretTag);
  }

  /**
   * Keeps the identity informed of the members and the removed nodes, and revokes the certificates of nodes that are
   * removed through `handle`. It is called before the node serves any request.
   */
  followCluster(handle: LocalNodeHandle, loop: NodeLoop, store: StoreAccess): void {
    const { identity } = this;
    const isExcluded = (node: NodeId): boolean => loop.cluster.isRemoved(node);
    const revocation = new NodeRevocation({
      handle,
      store,
      identity,
      isExcluded,
      logger: this.#logger,
      now: this.#now,
    });
    handle.wrapMembershipChanges(revocation);
    store.onAuthChange(() => this.#revoked.onApplied(store.auth));
    const mark = securedDataMarker(handle, store, identity);
    this.#followMark = () => {
      if (hasSecuredMark(store.auth)) this.#rounds.skipToEnd();
      // A standalone etcd has the data, and cannot store the mark.
      else if (this.config.etcd === undefined) mark();
    };
    let isScheduled = false;
    const updateMembers = contained(loop.reportFailure.bind(loop), 'updating the known certificates', () => {
      isScheduled = false;
      const { id, clusterId, members } = handle.view();
      this.#revoked.onCluster(clusterId);
      identity.setMembers(members, members.find(({ name }) => name === id)?.tags.get(TAG_CLUSTER_ID));
    });
    loop.subscribe((event) => {
      if (!('member' in event) || isScheduled) return;
      // One turn can report hundreds of members.
      isScheduled = true;
      queueMicrotask(updateMembers);
    });
    this.#revocationCheck = setInterval(() => {
      // No event reports that a member that has left gossip has also left the Raft group.
      updateMembers();
      this.#announce();
      this.#followMark();
      revocation.update().catch((error: unknown) => {
        this.#logger.log('warn', 'security', {
          text: `failed to update the revocation records: ${errorMessage(error)}`,
        });
      });
    }, REVOCATION_CHECK_MS).unref();
  }

  /** Takes the removed nodes from a state that a leader has confirmed, or from the node's own if that is newer. */
  onConfirmed(confirmed: AuthView, own: AuthView = confirmed): void {
    this.#revoked.onConfirmed(own.revision > confirmed.revision ? own : confirmed);
  }

  /** Returns the security options for the management server. */
  serverParts(loop: NodeLoop): Required<Pick<ManagementServerOptions, 'identity' | 'issuer' | 'securing'>> {
    return { identity: this.identity, issuer: this.#issuer(loop), securing: this.#rounds };
  }

  #issuer(loop: NodeLoop): CertificateIssuer {
    const { keys, config } = this.#security;
    return {
      get authority() {
        return keys.signing;
      },
      get nextAuthority() {
        return keys.next;
      },
      prepareCa: async (next, { withGossipKey }) => {
        keys.prepare(next);
        return withGossipKey ? ((await this.#gossipKeysOf(loop)?.create()) ?? '') : '';
      },
      lifetimeMs: this.#lifetimeMs,
      clusterName: config.clusterName,
      get gossipKeys() {
        return loop.cluster.gossipKeys;
      },
      isRemoved: (node) => loop.cluster.isRemoved(node),
    };
  }

  /** Returns the gossip key manager, or undefined if the user manages the gossip keys. */
  #gossipKeysOf(loop: NodeLoop): GossipKeys | undefined {
    const { gossipChecksForRound, directory } = this.#security;
    return gossipChecksForRound('refused') === undefined ? undefined : new GossipKeys(loop, directory);
  }

  /** Starts the background tasks. It is called once the node has joined gossip. */
  run({ handle, loop, access, config }: RunningDependencies): void {
    const parts = { security: this.#security, handle, logger: this.#logger, now: this.#now };
    const { identity, isUnfinished, own, gossipChecksForRound } = this.#security;
    const hasSecret = this.config.secret !== undefined;
    // A node that was removed while it was down never receives the removal entry, or any later changes to users.
    let refusal: string | undefined;
    const onRefused = (reason: string | undefined): void => {
      refusal = reason;
      follow();
      if (reason !== undefined) loop.watches.end(reason);
    };
    const follow = (): void => {
      // Other nodes drop a non-member's requests (`sender-permissions.ts`) once they see its certificate. A node's
      // certificate from a secret or a user-supplied CA is treated as a voter's certificate.
      const isLimited = config().kind === 'non-member' && identity.material.domain !== undefined && !hasSecret;
      loop.keysRefusal = isLimited && identity.plain !== 'sent' ? NO_KEY_ACCESS : refusal;
    };
    follow();
    identity.onChange(() => {
      follow();
      this.#followMark();
      access.recheck();
    });
    // The components below publish tags that callers of the handle cannot set.
    const trusted = {
      view: () => handle.view(),
      subscribe: handle.subscribe.bind(handle),
      setTags: (tags: ReadonlyMap<string, string | undefined>) => LocalNodeHandle.setTrustTags(handle, tags),
    };
    this.#announceCertificate(trusted);
    this.#rounds.run({
      handle: trusted,
      onRound: (round) =>
        new Promise((resolve) => {
          const checks = gossipChecksForRound(round);
          if (checks === undefined) resolve();
          else loop.request({ kind: 'checkGossip', ...checks }, () => resolve());
        }),
    });
    const store = new LocalStoreAccess(loop);
    this.#followMark();
    // User-supplied certificates are renewed by another program.
    if (own === undefined) this.#renewal = new CertificateRenewal({ ...parts, config, lifetimeMs: this.#lifetimeMs });
    else this.#endPeerCheck = checkPeerCertificates({ ...parts, identity });
    const onJoined = hasSecret && this.#renewal ? followJoinRevision(handle, identity, this.#renewal) : undefined;
    this.#follower = new CaFollower({
      ...parts,
      handle: trusted,
      peers: this.#peers,
      gossipKeys: this.#gossipKeysOf(loop),
      renewal: hasSecret ? undefined : this.#renewal,
      config,
      store,
      onRefused,
      onRead: (auth) => {
        if (auth !== undefined) onJoined?.(auth.revision);
        this.#onRead(auth, store, handle);
        access.onRead(auth);
      },
    });
    // With `--client-cert-auth`, the operator enables authentication, as in etcd.
    if (isUnfinished || hasSecret || (own !== undefined && !config().clientCertAuth))
      this.#endSecuring = secureOnceLeaderKnown({ ...parts, store });
  }

  #announceCertificate(handle: Pick<NodeHandle, 'setTags'>): void {
    let announced: readonly [TlsMaterial, number] | undefined;
    this.#announce = () => {
      const { material } = this.identity;
      const { validAt } = this.#revoked;
      if (material === announced?.[0] && validAt === announced[1]) return;
      announced = [material, validAt];
      handle.setTags(certificateTags(material, validAt)).catch((error: unknown) => {
        if (error instanceof StoppedError) return;
        announced = undefined;
        this.#logger.log('warn', 'security', {
          text: `failed to announce the new certificate: ${errorMessage(error)}`,
        });
      });
    };
    this.identity.onChange(this.#announce);
    this.#announce();
  }

  #onRead(auth: AuthView | undefined, store: StoreAccess, handle: LocalNodeHandle): void {
    this.#revoked.onCluster(handle.view().clusterId);
    if (auth === undefined) {
      this.#revoked.onLeaderLost();
      return;
    }
    this.onConfirmed(auth, store.auth);
    this.#followMark();
    const { identity } = this;
    const { removed } = identity.identify(parseCertificate(identity.material.certificate));
    if (this.config.kind !== 'voter' || removed !== undefined || handle.view().isRemoved === true) return;
    this.#revoked.setValidAt(auth.revision);
    this.#announce();
  }

  /** Renews the certificate after an address change, because it lists the node's addresses. */
  async onAddressChanged(): Promise<void> {
    if (this.#security.keys.signing === undefined) this.#renewal?.checkAddresses();
    else await this.#renewal?.renew();
  }

  /**
   * Reloads the user-supplied certificates. Resolves with the reason why the files were rejected, or with undefined if
   * they were accepted or none are configured.
   */
  async reloadCertificates(): Promise<string | undefined> {
    return await this.#security.own?.reloadFiles();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#revocationCheck);
    this.#security.own?.[Symbol.dispose]();
    this.#rounds[Symbol.dispose]();
    this.#follower?.[Symbol.dispose]();
    this.#endPeerCheck();
    this.#renewal?.[Symbol.dispose]();
    this.#endSecuring();
    await this.#revoked.close();
  }
}
