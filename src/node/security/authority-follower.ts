/**
 * Carries out this node's part of a CA rotation, and denies removed nodes access to its ports. The store records which
 * CAs are trusted and which nodes have been removed.
 */
import { backoffMs } from '../../base/backoff.ts';
import type { IssuedCertificate } from '../../client/certificate-request.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { readAuth } from '../../api/access/auth-store.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import type { Authority } from '../../io/tls/authority.ts';
import { doneMark, signerOf } from '../../io/tls/authority-exchange.ts';
import { certificatesIn } from '../../io/tls/identity-folder.ts';
import type { AuthorityExchange, AuthView } from '../../model/auth.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { NodeView } from '../../model/node-view.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { TAG_AUTHORITY } from '../../model/tags.ts';
import { certificateByVoter } from './certificate-by-voter.ts';
import type { CertificateRenewal } from './certificate-renewal.ts';
import { whyRefused } from './why-refused.ts';
import { type GossipKeys, keyOf } from './gossip-keys.ts';
import type { NodeSecurity } from './open-security.ts';

const RETRY_MIN_MS = 250;
const RETRY_MAX_MS = 10_000;
/** At startup, a leader is found within this time. */
const LONG_MS = 2_000;
/**
 * The interval at which a node that receives no log entries polls for changes. This applies to non-members and to nodes
 * without a leader.
 */
const ASK_EVERY_MS = 5_000;

export interface FollowerParts {
  readonly security: NodeSecurity;
  readonly renewal: Pick<CertificateRenewal, 'renew'>;
  readonly handle: Pick<NodeHandle, 'view' | 'setTags'>;
  readonly store: StoreAccess;
  /** The gossip addresses that the node remembers. */
  readonly peers: readonly Endpoint[];
  /** The gossip keys, or undefined if the user manages them. */
  readonly gossipKeys: GossipKeys | undefined;
  /** Returns the configuration, including the node's current addresses. */
  readonly config: () => NodeConfig;
  readonly logger: Logger;
  /** Called with the reason when other nodes reject this node's certificate, and with undefined when they accept it. */
  readonly onRefused?: (reason: string | undefined) => void;
  /** Returns the current time in Unix milliseconds. */
  readonly now: () => number;
}

export class AuthorityFollower implements Disposable {
  readonly #parts: FollowerParts;
  readonly #stop: AbortController = new AbortController();
  readonly #unsubscribe: () => void;
  readonly #leaderCheck: NodeJS.Timeout;
  #seen: Pick<AuthView, 'exchange' | 'shutOut'>;
  #isWorking = false;
  #isAskedAgain = false;
  #retries = 0;
  #timer: NodeJS.Timeout | undefined;
  #mark: string | undefined;
  #logged = '';
  #cause: string | undefined;
  /** The hash of the gossip key in the most recent rotation. */
  #gossipKey: string | undefined;

  constructor(parts: FollowerParts) {
    this.#parts = parts;
    const { store } = parts;
    this.#seen = store.auth;
    this.#unsubscribe = store.onAuthChange(() => {
      const { exchange, shutOut } = store.auth;
      const isNews = exchange !== this.#seen.exchange || shutOut !== this.#seen.shutOut;
      this.#seen = { exchange, shutOut };
      if (isNews) this.#look();
    });
    // A node that is removed while it is unreachable never receives the removal entry. It only notices that it has no
    // leader.
    this.#leaderCheck = setInterval(() => {
      if (parts.handle.view().leader === undefined && !this.#isWorking) this.#look();
    }, ASK_EVERY_MS).unref();
    this.#look();
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
    this.#unsubscribe();
    clearTimeout(this.#timer);
    clearInterval(this.#leaderCheck);
  }

  /** Starts a check. Only one check runs at a time. */
  #look(): void {
    if (this.#isWorking) {
      this.#isAskedAgain = true;
      return;
    }
    this.#isWorking = true;
    this.#isAskedAgain = false;
    clearTimeout(this.#timer);
    const done = (nextMs: number | undefined): void => {
      this.#isWorking = false;
      if (this.#stop.signal.aborted) return;
      if (this.#isAskedAgain) this.#look();
      else if (nextMs !== undefined) this.#timer = setTimeout(() => this.#look(), nextMs).unref();
    };
    const { now } = this.#parts;
    const startedAt = now();
    this.#follow().then(
      () => {
        this.#retries = 0;
        done(this.#parts.config().kind === 'non-member' ? ASK_EVERY_MS : undefined);
      },
      async (error: unknown) => {
        this.#report(error);
        // Ignore a quick first failure, because there is also briefly no leader at startup.
        if (now() - startedAt >= LONG_MS || this.#retries > 0) await this.#lookForCause().catch(() => undefined);
        done(backoffMs(this.#retries++, RETRY_MIN_MS, RETRY_MAX_MS));
      },
    );
  }

  /**
   * Reads the state from the leader, because at startup this node's own store may describe a rotation that ended long
   * ago.
   */
  async #follow(): Promise<void> {
    const { security, store } = this.#parts;
    const { exchange, shutOut } = await readAuth(store);
    this.#parts.onRefused?.(undefined);
    const { identity } = security;
    identity.shutOut(shutOut);
    const { certificate, authorities } = identity.material;
    const signer = signerOf(certificate, exchange === undefined ? authorities : [exchange.former, exchange.next]);
    // The store may have been restored from a backup of a cluster with different CAs.
    if (exchange === undefined || signer === undefined) await this.#settle(signer);
    else await this.#exchange(exchange, signer);
  }

  /**
   * Handles the case in which no rotation is in progress. Only the CA that signed this node's certificate remains
   * trusted.
   */
  async #settle(signer: string | undefined): Promise<void> {
    const { security, logger, gossipKeys } = this.#parts;
    if (signer !== undefined && security.identity.material.authorities.length > 1) {
      security.keys.endBridge();
      const { identity, folder } = security;
      const [own = ''] = certificatesIn(identity.material.certificate);
      identity.replace({ ...identity.material, certificate: own + signer });
      folder?.renew(identity.material);
      // `#gossipKey` is undefined if this node was down when the rotation ended.
      if (this.#gossipKey !== '') await gossipKeys?.dropOthers();
      this.#believe([signer]);
      logger.log('info', 'security', {
        text: 'CA rotation is complete: the previous CA is no longer trusted',
      });
    }
    await this.#tell(undefined);
  }

  async #exchange(exchange: AuthorityExchange, signer: string): Promise<void> {
    const { security, renewal, config, gossipKeys } = this.#parts;
    this.#gossipKey = exchange.gossipKey;
    const { former, next, phase } = exchange;
    const { keys, identity } = security;
    const believed = identity.material.authorities;
    if (believed[0] !== former || believed[1] !== next) this.#believe([former, next]);
    const isVoter = config().kind === 'voter';
    const hasKey = !isVoter || keys.signing?.certificate === next || keys.next?.certificate === next;
    if (!hasKey || !this.#hasGossipKey(exchange)) await this.#takeKeys(exchange, hasKey);
    if (phase === 'signing') {
      if (isVoter && keys.next?.certificate === next) keys.signBy(keys.next);
      await gossipKeys?.use(exchange.gossipKey);
    }
    // The renewal has already logged why it failed.
    if (phase === 'signing' && signer !== next && !(await renewal.renew(next))) throw new RenewalRefusedError();
    await this.#tell(doneMark(exchange));
  }

  #hasGossipKey({ gossipKey }: AuthorityExchange): boolean {
    const { gossipKeys } = this.#parts;
    return gossipKeys === undefined || gossipKey === '' || gossipKeys.has(gossipKey);
  }

  /** Fetches the new keys from a voter that has them. Voters provide them to any node of the cluster. */
  async #takeKeys(exchange: AuthorityExchange, hasAuthorityKey: boolean): Promise<void> {
    const { security, gossipKeys } = this.#parts;
    const lacksGossipKey = !this.#hasGossipKey(exchange);
    const authorityIn = ({ authority, nextAuthority }: IssuedCertificate): Authority | undefined =>
      [authority, nextAuthority].find((one) => one?.certificate === exchange.next);
    const issued = await certificateByVoter(
      { ...this.#parts, signal: this.#stop.signal },
      (one) =>
        (hasAuthorityKey || authorityIn(one) !== undefined) &&
        (!lacksGossipKey || keyOf(exchange.gossipKey, one.gossipKeys) !== undefined),
    );
    const authority = authorityIn(issued);
    if (!hasAuthorityKey && authority !== undefined) security.keys.prepare(authority);
    const key = keyOf(exchange.gossipKey, issued.gossipKeys);
    if (lacksGossipKey && key !== undefined) await gossipKeys?.add(key);
  }

  #believe(authorities: readonly string[]): void {
    const { identity, folder } = this.#parts.security;
    folder?.believe(authorities);
    identity.replace({ ...identity.material, authorities });
  }

  async #tell(mark: string | undefined): Promise<void> {
    if (mark === this.#mark) return;
    await this.#parts.handle.setTags(new Map([[TAG_AUTHORITY, mark]]));
    this.#mark = mark;
  }

  async #lookForCause(): Promise<void> {
    const { handle, peers, security, logger } = this.#parts;
    const { id, members } = handle.view();
    const gossip = [...gossipOf(members, id), ...peers];
    const text = await whyRefused(gossip, security.identity.material, this.#stop.signal);
    if (text !== undefined && text !== this.#cause) logger.log('error', 'security', { text });
    this.#cause = text;
    if (text !== undefined) this.#parts.onRefused?.(text);
  }

  #report(error: unknown): void {
    if (this.#stop.signal.aborted || error instanceof RenewalRefusedError) return;
    const text = `this node cannot take part in the CA rotation yet: ${String(error)}`;
    if (text !== this.#logged && this.#seen.exchange !== undefined)
      this.#parts.logger.log('warn', 'security', { text });
    this.#logged = text;
  }
}

function gossipOf(members: NodeView['members'], self: string): Endpoint[] {
  return members.flatMap(({ name, address }) => (name === self ? [] : [address]));
}

class RenewalRefusedError extends Error {}
