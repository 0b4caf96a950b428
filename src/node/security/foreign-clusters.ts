/**
 * Investigates nodes that mDNS advertises under a secured cluster's name but that never become members. This happens
 * when two machines are started with `--secure` at the same time, or when one is started without a token. Without this
 * check, gossip would silently drop the packets that it cannot decrypt.
 */
import type { NodeHandle } from '../../api/node-handle.ts';
import { NodeNotReachedError, fetchPresentedCa, WrongAuthorityError } from '../../io/tls/presented-ca.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { fingerprintOf } from '../../io/tls/token-text.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { TAG_EP_SERF } from '../../model/gossip/tags.ts';
import { isSecretDomain } from '../../model/security/identity.ts';

/** The time to wait before investigating a node. Joining normally takes a second or two. */
const JOIN_GRACE_MS = 10_000;
const INVESTIGATED_MAX = 64;
const ADVICE =
  'Keep one of the two clusters: stop each node of the other, and start it with an ' +
  'empty --data-dir and a --token from "funkctl token create"';
const SECRET_ADVICE =
  'Give all nodes the same secret, and an empty --data-dir to those that have formed another cluster';

export interface ForeignClustersOptions {
  readonly handle: Pick<NodeHandle, 'view'>;
  readonly identity: TlsIdentity;
  readonly logger: Logger;
  /** Returns the current time in Unix milliseconds. */
  readonly now: () => number;
  /** The time to wait before investigating a node. Default: 10 s. */
  readonly graceMs?: number;
}

export class ForeignClusters implements Disposable {
  readonly #options: ForeignClustersOptions;
  readonly #seen: Set<string> = new Set();
  readonly #stop: AbortController = new AbortController();

  constructor(options: ForeignClustersOptions) {
    this.#options = options;
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
  }

  /** Receives the gossip addresses that mDNS has found. Each one is investigated once. */
  heard(endpoints: readonly Endpoint[]): void {
    for (const endpoint of endpoints) {
      const text = formatEndpoint(endpoint);
      if (this.#seen.has(text) || this.#seen.size >= INVESTIGATED_MAX) continue;
      this.#seen.add(text);
      setTimeout(() => void this.#investigate(endpoint), this.#options.graceMs ?? JOIN_GRACE_MS).unref();
    }
  }

  async #investigate(at: Endpoint): Promise<void> {
    const { handle, identity, logger, now } = this.#options;
    const { signal } = this.#stop;
    const { clusterName, members } = handle.view();
    if (signal.aborted || members.some(({ tags }) => tags.get(TAG_EP_SERF) === formatEndpoint(at))) return;
    const [authority = ''] = identity.material.authorities;
    try {
      await fetchPresentedCa(at, { fingerprint: fingerprintOf(authority), now: now(), signal });
    } catch (error) {
      const what = error instanceof WrongAuthorityError ? 'was secured separately' : 'is not secured';
      const isResponse =
        error instanceof WrongAuthorityError || (error instanceof NodeNotReachedError && error.hasAnswered);
      if (signal.aborted || !isResponse) return;
      const advice = isSecretDomain(identity.material.domain) ? SECRET_ADVICE : ADVICE;
      const text = `${formatEndpoint(at)} belongs to another cluster named ${clusterName}, which ${what}. ${advice}`;
      logger.log('warn', 'security', { text });
    }
  }
}
