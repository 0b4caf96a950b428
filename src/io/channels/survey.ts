/** Finds out which clusters the current addresses of some endpoints lead to. */
import type { Endpoint } from '../../model/endpoint.ts';
import { lookUpAddresses } from '../host-names.ts';

/** An address that has been silent for this long may have dropped the probe's packets before its server started. */
const STALE_PROBE_MS = 1_000;

export interface Lineage {
  /** A restore or a forced start keeps the cluster's creation time. */
  readonly createdMs: number;
  /** Approximately when the cluster was restored or force-created, if it was, on the clock of `performance.now()`. */
  readonly recoveredAt: number;
  readonly hasLeader: boolean;
}

/** A cluster that has stopped in favor of its successor. */
export interface StoppedCluster {
  readonly id: string;
  readonly successor: string;
}

export interface ServerIdentity {
  /** The ID of the server's cluster, or undefined if the server does not reveal it. */
  readonly id?: string | undefined;
  /** etcd reveals no lineage. */
  readonly lineage?: Lineage | undefined;
  /** Whether it is a restored copy that has recently seen its original running. Only a survey finds that out. */
  readonly isBesideOriginal?: boolean;
  /** Set instead of `id` for a node of a stopped cluster. Only a survey finds that out. */
  readonly stopped?: StoppedCluster | undefined;
}

/** It has no ID unless the address has responded with one. */
export interface Sighting extends ServerIdentity {
  readonly at: Endpoint;
  readonly address: string;
}

export interface SurveyOptions {
  readonly addressesMax: number;
  readonly timeoutMs: number;
  /** Returns true for an address that needs no probe. */
  readonly skips?: (one: Sighting) => boolean;
  readonly probe: (one: Sighting, signal: AbortSignal) => Promise<ServerIdentity>;
}

export class Survey {
  isOver = false;
  readonly #options: SurveyOptions;
  /** The addresses of each endpoint. A name that does not resolve counts as a silent address. */
  readonly #seen: Sighting[][];
  readonly #probes: AbortController[] = [];
  readonly #endpoints: readonly Endpoint[];
  /** When each probed address may be probed again. */
  readonly #staleAt: Map<Sighting, number> = new Map();
  #rounds = 0;
  #timer: NodeJS.Timeout | undefined;
  #onChange: () => void = () => undefined;

  constructor(endpoints: readonly Endpoint[], options: SurveyOptions) {
    this.#options = options;
    this.#seen = endpoints.map((at) => [{ at, address: '' }]);
    this.endIn(options.timeoutMs);
    this.#endpoints = endpoints;
    this.probeMissing();
  }

  /** Probes the addresses that have not revealed a cluster, unless a recent probe is pending. Older probes continue. */
  probeMissing(): void {
    this.#rounds += 1;
    const work = this.#endpoints.map(async (at, index) => {
      const addresses = await lookUpAddresses(at.host);
      const found = addresses.map(
        (address) => this.#seen[index]?.find((one) => one.address === address) ?? { at, address },
      );
      this.#seen[index] = found;
      await Promise.allSettled(found.map((one) => this.#probe(one)));
    });
    void Promise.allSettled(work).then(() => {
      this.#rounds -= 1;
      if (this.#rounds === 0) this.end();
    });
  }

  get seen(): readonly Sighting[] {
    return this.#seen.flat();
  }

  /**
   * Resolves when the survey is decided or over. The remaining probes continue, because servers log the handshakes that
   * a client breaks off. Only one caller can wait at a time.
   */
  result(isDecided?: (seen: readonly Sighting[]) => boolean): Promise<readonly Sighting[]> {
    return new Promise((resolve) => {
      this.#onChange = () => {
        if (this.isOver || isDecided?.(this.seen)) resolve(this.seen);
      };
      this.#onChange();
    });
  }

  get probed(): readonly Sighting[] {
    return this.seen.filter((one) => this.#staleAt.has(one));
  }

  /** Replaces the timeout. */
  endIn(timeoutMs: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.end(), timeoutMs).unref();
  }

  end(): void {
    this.isOver = true;
    clearTimeout(this.#timer);
    for (const probe of this.#probes.splice(0)) probe.abort();
    this.#onChange();
  }

  async #probe(one: Sighting): Promise<void> {
    const staleAt = this.#staleAt.get(one);
    const isDue =
      staleAt === undefined ? this.probed.length < this.#options.addressesMax : performance.now() >= staleAt;
    const needsProbe = !this.isOver && one.id === undefined && isDue;
    if (!needsProbe || this.#options.skips?.(one)) return;
    this.#staleAt.set(one, performance.now() + STALE_PROBE_MS);
    const connection = new AbortController();
    this.#probes.push(connection);
    try {
      Object.assign(one, await this.#options.probe(one, connection.signal));
      this.#onChange();
    } finally {
      this.#staleAt.set(one, 0);
      connection.abort();
    }
  }
}
