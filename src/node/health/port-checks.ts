/** Tests the TCP ports of peers, and remembers the latest results. */
import type { PortState } from '../../io/transport/tcp-probe.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import type { MemberView } from '../../model/node/node-view.ts';

export type ProbePort = (to: Endpoint) => Promise<PortState>;

export interface PortCheck {
  /** The result of the last completed test, or undefined if there has been none. */
  state: PortState | undefined;
  startedAt: number;
  running: Promise<void> | undefined;
}

export class PortChecks {
  readonly #probe: ProbePort;
  #current: Map<string, PortCheck> = new Map();
  #previous: Map<string, PortCheck> = new Map();

  constructor(probe: ProbePort) {
    this.#probe = probe;
  }

  /** Forgets the ports that have not been requested since the last call. */
  prune(): void {
    this.#previous = this.#current;
    this.#current = new Map();
  }

  /** Returns a port's check, and starts a test if the last one is older than `ageMsMax` allows. */
  refresh(
    peer: Pick<MemberView, 'name' | 'knownSince'>,
    to: Endpoint,
    now: number,
    ageMsMax: (state: PortState | undefined) => number,
  ): PortCheck {
    // A result from before the peer returned is not about its current process.
    const key = `${peer.name} ${peer.knownSince} ${formatEndpoint(to)}`;
    const known = this.#current.get(key) ?? this.#previous.get(key);
    const check = known ?? { state: undefined, startedAt: now, running: undefined };
    this.#current.set(key, check);
    if (check.running !== undefined || now - check.startedAt < ageMsMax(check.state)) return check;
    check.startedAt = now;
    check.running = this.#probe(to).then((state) => {
      check.state = state;
      check.running = undefined;
    });
    return check;
  }

  /** Resolves when the tests that are in progress have completed. */
  async settled(): Promise<void> {
    await Promise.all([...this.#current.values()].flatMap(({ running }) => running ?? []));
  }
}
