/** Refuses and logs the callers that an unsecured node does not trust. `UserAccess` decides what they may still do. */
import { isIP } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeHandle } from '../../api/node-handle.ts';
import { hostOf, type TrustedHosts, untrustedText } from '../../io/transport/trusted-hosts.ts';
import type { Logger } from '../../model/ports/logger.ts';
import type { Peer, Refusal } from '../../model/security/access.ts';

/** A node that has just joined can call before gossip has brought the news, so an address's first call waits for that. */
const GOSSIP_MS = 500;
const GOSSIP_POLL_MS = 50;
/** After a refusal, further calls from that address are refused without waiting for this long. */
const REMEMBERED_MS = 60_000;
const REMEMBERED_MAX = 1_024;
/** For this long after it has started, a node that has found no other does not claim to know who is a member. */
const JOINING_MS = 30_000;
const LOG_INTERVAL_MS = 10_000;

export class ProtectedMode {
  readonly #hosts: Pick<TrustedHosts, 'includes'>;
  readonly #handle: Pick<NodeHandle, 'now' | 'view'>;
  readonly #logger: Logger;
  readonly #startedAt: number;
  /** The waits for recently refused addresses, oldest first. */
  readonly #waits: Map<string, { readonly at: number; readonly done: Promise<void> }> = new Map();
  #loggedAt: number = Number.NEGATIVE_INFINITY;
  #unlogged = 0;

  constructor(hosts: Pick<TrustedHosts, 'includes'>, handle: Pick<NodeHandle, 'now' | 'view'>, logger: Logger) {
    this.#hosts = hosts;
    this.#handle = handle;
    this.#logger = logger;
    this.#startedAt = handle.now();
  }

  /** While a cluster is being secured, its nodes and users already present certificates. */
  restricts({ address, identity, isOnOpenPort }: Peer): boolean {
    return identity === undefined && isOnOpenPort !== true && !this.#hosts.includes(address);
  }

  refusal({ address }: Peer): Refusal {
    const reason = untrustedText(address);
    if (!this.#isJoining()) return { kind: 'untrusted', reason };
    // Clients retry this kind, so that a restart does not fail the programs on the other members' machines.
    return { kind: 'unverified', reason: `this node has not found its cluster yet, and as far as it knows, ${reason}` };
  }

  /** Resolves when the address has become a member's, or when that news would have arrived. */
  waitForGossip({ address }: Peer): Promise<void> {
    const now = this.#handle.now();
    for (const [host, { at }] of this.#waits) {
      if (now - at < REMEMBERED_MS) break;
      this.#waits.delete(host);
    }
    const host = hostOf(address);
    if (!this.#waits.has(host) && this.#waits.size < REMEMBERED_MAX)
      this.#waits.set(host, { at: now, done: this.#poll(address) });
    return this.#waits.get(host)?.done ?? Promise.resolve();
  }

  log({ address }: Peer, method: string): void {
    // A caller that has disconnected no longer has an address.
    if (isIP(hostOf(address)) === 0) return;
    const now = this.#handle.now();
    if (now - this.#loggedAt < LOG_INTERVAL_MS) {
      this.#unlogged += 1;
      return;
    }
    const text = `refused ${method}: ${untrustedText(address)}`;
    this.#logger.log('warn', 'protectedMode', { text, ...(this.#unlogged > 0 && { notLogged: this.#unlogged }) });
    this.#loggedAt = now;
    this.#unlogged = 0;
  }

  async #poll(address: string): Promise<void> {
    for (let waitedMs = 0; waitedMs < GOSSIP_MS && !this.#hosts.includes(address); waitedMs += GOSSIP_POLL_MS)
      await sleep(GOSSIP_POLL_MS);
  }

  #isJoining(): boolean {
    if (this.#handle.now() - this.#startedAt >= JOINING_MS) return false;
    const { members, leader } = this.#handle.view();
    return members.length <= 1 && leader === undefined;
  }
}
