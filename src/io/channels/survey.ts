/** Finds out which clusters the current addresses of some endpoints lead to. */
import type { Endpoint } from '../../model/endpoint.ts';
import { lookUpAddresses } from '../host-names.ts';

export interface Identity {
  /** The ID of the server's cluster, or undefined if the server does not reveal it. */
  readonly id?: string | undefined;
  /** A restore or a forced start keeps the cluster's creation time, and raises its term. etcd reveals no lineage. */
  readonly lineage?: { readonly createdMs: number; readonly term: number; readonly hasLeader: boolean } | undefined;
}

/** It has no ID unless the address has responded with one. */
export interface Sighting extends Identity {
  readonly at: Endpoint;
  readonly address: string;
}

export interface SurveyOptions {
  readonly addressesMax: number;
  readonly timeoutMs: number;
  readonly probe: (one: Sighting, signal: AbortSignal) => Promise<Identity>;
}

export class Survey {
  isOver = false;
  readonly #options: SurveyOptions;
  /** The addresses of each endpoint. A name that does not resolve counts as a silent address. */
  readonly #seen: Sighting[][];
  readonly #probes: AbortController[] = [];
  #timer: NodeJS.Timeout | undefined;
  #onChange: () => void = () => undefined;

  constructor(endpoints: readonly Endpoint[], options: SurveyOptions) {
    this.#options = options;
    this.#seen = endpoints.map((at) => [{ at, address: '' }]);
    this.endIn(options.timeoutMs);
    const work = endpoints.map(async (at, index) => {
      const found = (await lookUpAddresses(at.host)).map((address) => ({ at, address }));
      this.#seen[index] = found;
      await Promise.allSettled(found.map((one) => this.#probe(one)));
    });
    void Promise.allSettled(work).then(() => this.end());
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
    if (this.isOver || this.#probes.length >= this.#options.addressesMax) return;
    const connection = new AbortController();
    this.#probes.push(connection);
    try {
      Object.assign(one, await this.#options.probe(one, connection.signal));
      this.#onChange();
    } finally {
      connection.abort();
    }
  }
}
