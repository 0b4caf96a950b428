/**
 * Manages a secured node's identity while the node runs. It renews the certificate, issues certificates to other nodes
 * and users, and secures the cluster if this node created it.
 */
import type { NodeConfig } from '../../config/node-config.ts';
import type { CertificateIssuer } from '../../io/tls/certificate-issuer.ts';
import type { CurrentIdentity } from '../../io/tls/current-identity.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { AuthorityFollower } from './authority-follower.ts';
import type { UserAccess } from '../../servers/access/user-access.ts';
import type { ManagementServerOptions } from '../../servers/management/server.ts';
import { CertificateRenewal } from './certificate-renewal.ts';
import { checkClock } from '../clock-check.ts';
import { ForeignClusters } from './foreign-clusters.ts';
import { GossipKeys } from './gossip-keys.ts';
import type { LocalNodeHandle } from '../local-node-handle.ts';
import { LocalStoreAccess } from '../local-store-access.ts';
import type { NodeLoop } from '../node-loop.ts';
import { type NodeSecurity, openSecurity, type SecurityStart } from './open-security.ts';
import { checkPeerCertificates } from './peer-certificates.ts';
import { secureOnceLeaderKnown } from './secure-cluster.ts';
import { SecureRounds } from './secure-rounds.ts';
import { certificateTag } from '../../io/tls/node-certificates.ts';
import { TAG_CERTIFICATE } from '../../model/tags.ts';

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

export class SecuredNode implements Disposable {
  readonly #security: NodeSecurity;
  readonly #rounds: SecureRounds;
  readonly #logger: Logger;
  readonly #now: () => number;
  readonly #lifeMs: number | undefined;
  readonly #peers: readonly Endpoint[];
  #renewal: CertificateRenewal | undefined;
  #follower: AuthorityFollower | undefined;
  #endClockCheck: () => void = () => undefined;
  #endPeerCheck: () => void = () => undefined;
  #foreign: ForeignClusters | undefined;
  #endSecuring: () => void = () => undefined;

  private constructor(security: NodeSecurity, start: SecurityStart) {
    const { logger, now, dataDir, peers, certificateLifeMs } = start;
    this.#lifeMs = certificateLifeMs;
    this.#peers = peers;
    this.#security = security;
    this.#rounds = new SecureRounds({ identity: security.identity, dataDir, logger });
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
      prepareAuthority: async (next, { withGossipKey }) => {
        keys.prepare(next);
        return withGossipKey ? ((await this.#gossipKeysOf(loop)?.create()) ?? '') : '';
      },
      lifeMs: this.#lifeMs,
      clusterName: config.clusterName,
      get gossipKeys() {
        return loop.cluster.gossipKeys;
      },
      isRemoved: (node) => loop.cluster.isRemoved(node),
    };
  }

  /** Returns the gossip key manager, or undefined if the user manages the gossip keys. */
  #gossipKeysOf(loop: NodeLoop): GossipKeys | undefined {
    const { gossipChecksForRound, folder } = this.#security;
    return gossipChecksForRound('refused') === undefined ? undefined : new GossipKeys(loop, folder);
  }

  /** Starts the background tasks. It is called once the node has joined gossip. */
  run({ handle, loop, access, config }: RunningDependencies): void {
    const parts = { security: this.#security, handle, logger: this.#logger, now: this.#now };
    const { identity, isUnfinished, own, gossipChecksForRound } = this.#security;
    // A node that was removed while it was down never receives the removal entry, or any later changes to users.
    let refusal: string | undefined;
    const onRefused = (reason: string | undefined): void => {
      refusal = reason;
      follow();
      if (reason !== undefined) loop.watches.end(reason);
    };
    const follow = (): void => {
      // Other nodes drop a non-member's requests (`sender-permissions.ts`) once they see its certificate. A node's
      // certificate from a user-supplied CA is treated as a voter's certificate.
      const isLimited = config().kind === 'non-member' && identity.material.domain !== undefined;
      loop.keysRefusal = isLimited && identity.plain !== 'sent' ? NO_KEY_ACCESS : refusal;
    };
    follow();
    identity.onChange(() => {
      follow();
      access.recheck();
    });
    this.#rounds.run({
      handle,
      onRound: (round) =>
        new Promise((resolve) => {
          const checks = gossipChecksForRound(round);
          if (checks === undefined) resolve();
          else loop.request({ kind: 'checkGossip', ...checks }, () => resolve());
        }),
    });
    this.#endClockCheck = checkClock(parts);
    this.#foreign = new ForeignClusters({ ...parts, identity });
    // User-supplied certificates are renewed by another program.
    const store = new LocalStoreAccess(loop);
    if (own === undefined) {
      const renewal = new CertificateRenewal({ ...parts, config, lifeMs: this.#lifeMs });
      this.#renewal = renewal;
      const more = { peers: this.#peers, gossipKeys: this.#gossipKeysOf(loop) };
      this.#follower = new AuthorityFollower({ ...parts, ...more, config, renewal, store, onRefused });
    } else {
      this.#endPeerCheck = checkPeerCertificates({ ...parts, identity });
      this.#exchangeNames(handle);
    }
    // With `--client-cert-auth`, the operator enables authentication, as in etcd.
    if (isUnfinished || (own !== undefined && !config().clientCertAuth))
      this.#endSecuring = secureOnceLeaderKnown({ ...parts, store });
  }

  /** Learns the names in the other nodes' certificates, and announces changes to this node's. */
  #exchangeNames(handle: LocalNodeHandle): void {
    const { identity } = this;
    identity.followMembers(() => handle.view().members);
    identity.onChange(() => {
      const tags = new Map([[TAG_CERTIFICATE, certificateTag(identity.material.certificate)]]);
      handle.setTags(tags).catch((error: unknown) => {
        this.#logger.log('warn', 'security', { text: `failed to announce the new certificate: ${String(error)}` });
      });
    });
  }

  /** Receives the gossip addresses of discovered nodes that use this cluster's name. */
  heard(endpoints: readonly Endpoint[]): void {
    this.#foreign?.heard(endpoints);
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

  [Symbol.dispose](): void {
    this.#security.own?.[Symbol.dispose]();
    this.#rounds[Symbol.dispose]();
    this.#follower?.[Symbol.dispose]();
    this.#endClockCheck();
    this.#endPeerCheck();
    this.#renewal?.[Symbol.dispose]();
    this.#foreign?.[Symbol.dispose]();
    this.#endSecuring();
  }
}
