/**
 * Follows the store's record of which CAs are trusted and which nodes have been removed. It carries out this node's
 * part of a CA rotation, and finds out why other nodes reject this node.
 */
import { backoffMs } from '../../base/backoff.ts';
import type { IssuedCertificate } from '../../client/certificate-request.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { readAuth } from '../../api/access/auth-store.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import type { CertificateAuthority } from '../../io/tls/certificate-authority.ts';
import { doneMark, signerOf } from '../../io/tls/ca-rotation.ts';
import { certificatesIn } from '../../io/tls/identity-directory.ts';
import type { CaRotation, AuthView } from '../../model/security/auth.ts';
import { reportsClock } from '../../io/tls/clock-text.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { TAG_CA } from '../../model/gossip/tags.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { requestCertificateFromVoter } from './certificate-by-voter.ts';
import type { CertificateRenewal } from './certificate-renewal.ts';
import { findRejectionCause } from './rejection-cause.ts';
import { type GossipKeys, findKeyByHash } from './gossip-keys.ts';
import type { NodeSecurity } from './open-security.ts';

const RETRY_MIN_MS = 250;
const RETRY_MAX_MS = 10_000;
/** A non-member has no other sign of a lasting failure. This many retries outlast a start or an election. */
const RETRIES_BEFORE_WARNING = 8;
/** The time that a node normally needs to find a leader at startup. */
const LEADER_GRACE_MS = 2_000;
/** The polling interval for nodes that do not receive log entries, which are non-members and nodes without a leader. */
const POLL_INTERVAL_MS = 5_000;

export interface FollowerDependencies {
  readonly security: NodeSecurity;
  /** It is undefined if the certificates come from a secret or the operator's CA, which are not rotated. */
  readonly renewal: Pick<CertificateRenewal, 'renew'> | undefined;
  readonly handle: Pick<NodeHandle, 'view' | 'setTags'>;
  readonly store: StoreAccess;
  /** The gossip addresses that the node saved in a previous run. */
  readonly peers: readonly Endpoint[];
  /** The gossip keys, or undefined if the user manages them. */
  readonly gossipKeys: GossipKeys | undefined;
  /** Returns the configuration, including the node's current addresses. */
  readonly config: () => NodeConfig;
  readonly logger: Logger;
  /** Called with the reason when other nodes reject this node's certificate, and with undefined when they accept it. */
  readonly onRefused?: (reason: string | undefined) => void;
  /** Called with each state that a leader has confirmed, and with undefined if none could be read. */
  readonly onRead?: (auth: AuthView | undefined) => void;
  /** Returns the current time in Unix milliseconds. */
  readonly now: () => number;
}

export class CaFollower implements Disposable {
  readonly #deps: FollowerDependencies;
  readonly #stop: AbortController = new AbortController();
  readonly #unsubscribe: () => void;
  readonly #leaderCheck: NodeJS.Timeout;
  #seen: Pick<AuthView, 'caRotation' | 'shutOut'>;
  #isWorking = false;
  #needsRecheck = false;
  #retries = 0;
  #timer: NodeJS.Timeout | undefined;
  #mark: string | undefined;
  #logged = '';
  #cause: string | undefined;
  /** The hash of the gossip key in the most recent rotation. */
  #gossipKey: string | undefined;

  constructor(deps: FollowerDependencies) {
    this.#deps = deps;
    const { store } = deps;
    this.#seen = store.auth;
    this.#unsubscribe = store.onAuthChange(() => {
      const { caRotation, shutOut } = store.auth;
      const hasChanged = caRotation !== this.#seen.caRotation || shutOut !== this.#seen.shutOut;
      this.#seen = { caRotation, shutOut };
      if (hasChanged) this.#check();
    });
    // A node that is removed while it is unreachable never receives the removal entry. It only notices that it has no
    // leader.
    this.#leaderCheck = setInterval(() => {
      if (deps.handle.view().leader === undefined && !this.#isWorking) this.#check();
    }, POLL_INTERVAL_MS).unref();
    this.#check();
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
    this.#unsubscribe();
    clearTimeout(this.#timer);
    clearInterval(this.#leaderCheck);
  }

  /** Starts a check. Only one check runs at a time. */
  #check(): void {
    if (this.#isWorking) {
      this.#needsRecheck = true;
      return;
    }
    this.#isWorking = true;
    this.#needsRecheck = false;
    clearTimeout(this.#timer);
    const done = (nextMs: number | undefined): void => {
      this.#isWorking = false;
      if (this.#stop.signal.aborted) return;
      if (this.#needsRecheck) this.#check();
      else if (nextMs !== undefined) this.#timer = setTimeout(() => this.#check(), nextMs).unref();
    };
    const { now } = this.#deps;
    const startedAt = now();
    this.#follow().then(
      () => {
        this.#retries = 0;
        done(this.#deps.config().kind === 'non-member' ? POLL_INTERVAL_MS : undefined);
      },
      async (error: unknown) => {
        this.#report(error);
        // Ignore the first failure if it occurs quickly, because a node normally has no leader for a moment at startup.
        if (now() - startedAt >= LEADER_GRACE_MS || this.#retries > 0)
          await this.#diagnoseRejection().catch(() => undefined);
        done(backoffMs(this.#retries++, RETRY_MIN_MS, RETRY_MAX_MS));
      },
    );
  }

  /**
   * Reads the authentication state from the leader and applies it. At startup, this node's own store may describe a
   * rotation that finished long ago.
   */
  async #follow(): Promise<void> {
    const { security, store, renewal, onRead, onRefused } = this.#deps;
    const auth = await readAuth(store).catch((error: unknown) => {
      onRead?.(undefined);
      throw error;
    });
    onRefused?.(undefined);
    onRead?.(auth);
    if (renewal === undefined) return;
    const { identity } = security;
    const { caRotation } = auth;
    const { certificate, authorities } = identity.material;
    const signer = signerOf(certificate, caRotation === undefined ? authorities : [caRotation.former, caRotation.next]);
    // The store may have been restored from a backup of a cluster with different CAs.
    if (caRotation === undefined || signer === undefined) await this.#settle(signer);
    else await this.#applyRotation(caRotation, signer);
  }

  /**
   * Handles the case in which no rotation is in progress. Only the CA that signed this node's certificate remains
   * trusted.
   */
  async #settle(signer: string | undefined): Promise<void> {
    const { security, logger, gossipKeys } = this.#deps;
    if (signer !== undefined && security.identity.material.authorities.length > 1) {
      security.keys.dropBridge();
      const { identity, directory } = security;
      const [own = ''] = certificatesIn(identity.material.certificate);
      identity.replace({ ...identity.material, certificate: own + signer });
      directory?.renew(identity.material);
      // `#gossipKey` is undefined if this node was down when the rotation finished.
      if (this.#gossipKey !== '') await gossipKeys?.dropOthers();
      this.#trust([signer]);
      logger.log('info', 'security', {
        text: 'CA rotation is complete: the previous CA is no longer trusted',
      });
    }
    await this.#publishProgress(undefined);
  }

  async #applyRotation(caRotation: CaRotation, signer: string): Promise<void> {
    const { security, renewal, config, gossipKeys } = this.#deps;
    this.#gossipKey = caRotation.gossipKey;
    const { former, next, phase } = caRotation;
    const { keys, identity } = security;
    const trustedCas = identity.material.authorities;
    if (trustedCas[0] !== former || trustedCas[1] !== next) this.#trust([former, next]);
    const isVoter = config().kind === 'voter';
    const hasKey = !isVoter || keys.signing?.certificate === next || keys.next?.certificate === next;
    if (!hasKey || !this.#hasGossipKey(caRotation)) await this.#fetchKeys(caRotation, hasKey);
    if (phase === 'signing') {
      if (isVoter && keys.next?.certificate === next) keys.setSigningCa(keys.next);
      await gossipKeys?.use(caRotation.gossipKey);
    }
    // The renewal has already logged why it failed.
    if (phase === 'signing' && signer !== next && !(await renewal?.renew(next))) throw new RenewalRefusedError();
    await this.#publishProgress(doneMark(caRotation));
  }

  #hasGossipKey({ gossipKey }: CaRotation): boolean {
    const { gossipKeys } = this.#deps;
    return gossipKeys === undefined || gossipKey === '' || gossipKeys.has(gossipKey);
  }

  /** Fetches the new keys from a voter that has them. Voters provide them to any node in the cluster. */
  async #fetchKeys(caRotation: CaRotation, hasCaKey: boolean): Promise<void> {
    const { security, gossipKeys } = this.#deps;
    const lacksGossipKey = !this.#hasGossipKey(caRotation);
    const caIn = ({ authority, nextAuthority }: IssuedCertificate): CertificateAuthority | undefined =>
      [authority, nextAuthority].find((one) => one?.certificate === caRotation.next);
    const issued = await requestCertificateFromVoter(
      { ...this.#deps, signal: this.#stop.signal },
      (one) =>
        (hasCaKey || caIn(one) !== undefined) &&
        (!lacksGossipKey || findKeyByHash(caRotation.gossipKey, one.gossipKeys) !== undefined),
    );
    const authority = caIn(issued);
    if (!hasCaKey && authority !== undefined) security.keys.prepare(authority);
    const key = findKeyByHash(caRotation.gossipKey, issued.gossipKeys);
    if (lacksGossipKey && key !== undefined) await gossipKeys?.add(key);
  }

  #trust(authorities: readonly string[]): void {
    const { identity, directory } = this.#deps.security;
    directory?.saveTrustedCas(authorities);
    identity.replace({ ...identity.material, authorities });
  }

  async #publishProgress(mark: string | undefined): Promise<void> {
    if (mark === this.#mark) return;
    await this.#deps.handle.setTags(new Map([[TAG_CA, mark]]));
    this.#mark = mark;
  }

  async #diagnoseRejection(): Promise<void> {
    const { handle, peers, security, logger } = this.#deps;
    const { id, members } = handle.view();
    const gossip = [...peerGossipAddresses(members, id), ...peers];
    const { material } = security.identity;
    const text = await findRejectionCause(gossip, material, this.#stop.signal);
    // The result does not apply if the certificate or the trusted CAs were replaced in the meantime.
    if (material !== security.identity.material) return;
    // Such a text has the current time, so it is never the same twice.
    const cause = text !== undefined && reportsClock(text) ? 'clock' : text;
    if (text !== undefined && cause !== this.#cause) logger.log('error', 'security', { text });
    this.#cause = cause;
    // The wrong clock may be the other node's, and the watches must survive until it is corrected.
    if (text !== undefined && cause !== 'clock') this.#deps.onRefused?.(text);
  }

  #report(error: unknown): void {
    if (this.#stop.signal.aborted || error instanceof RenewalRefusedError) return;
    if (this.#retries === RETRIES_BEFORE_WARNING && this.#deps.config().kind === 'non-member')
      this.#deps.logger.log('warn', 'security', {
        text:
          `this node cannot read the cluster's users (${errorMessage(error)}), and may reject valid credentials: check ` +
          "that the cluster has a leader, and that this node has its --cluster-name and can reach the voters' Raft port",
      });
    const text = `this node cannot take part in the CA rotation yet: ${errorMessage(error)}`;
    const { renewal, security, logger } = this.#deps;
    // A rotation that has ended in the store continues on this node until it has dropped the previous CA.
    const trustsPreviousCa = renewal !== undefined && security.identity.material.authorities.length > 1;
    const isRotating = this.#seen.caRotation !== undefined || trustsPreviousCa;
    if (text !== this.#logged && isRotating) logger.log('warn', 'security', { text });
    this.#logged = text;
  }
}

function peerGossipAddresses(members: NodeView['members'], self: string): Endpoint[] {
  return members.flatMap(({ name, address }) => (name === self ? [] : [address]));
}

class RenewalRefusedError extends Error {}
