/** Reads this node's vitals on demand. */
import { statfs } from 'node:fs/promises';
import type { Vitals } from './view/vitals.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { certificateTime } from '../../io/tls/certificate-time.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { settledWithin } from '../../io/with-timeout.ts';

/** The timeout for the disk check, so that the other vitals are reported even if the disk hangs. */
const DISK_TIMEOUT_MS = 300;

export interface VitalsSources {
  readonly handle: NodeHandle;
  /** The funknode version. */
  readonly version: string;
  /** Returns the time in milliseconds since the Unix epoch. */
  readonly wall: () => number;
  /** The data directory, or undefined if the node does not store anything on disk. */
  readonly dataDir?: string | undefined;
  /** The TLS identity, if the node is secured. */
  readonly identity?: TlsIdentity | undefined;
}

export class OwnVitals {
  readonly #sources: VitalsSources;
  #freeBytes: number | undefined;
  /**
   * The disk check in progress. Only one runs at a time, because if the disk hangs, each check would tie up one of the
   * few threads available for file I/O.
   */
  #reading: Promise<boolean> | undefined;

  constructor(sources: VitalsSources) {
    this.#sources = sources;
  }

  async read(): Promise<Vitals> {
    const { handle, version, wall, dataDir, identity } = this.#sources;
    if (dataDir !== undefined) this.#reading ??= settledWithin(this.#readDisk(dataDir), DISK_TIMEOUT_MS);
    const freeBytes = (await this.#reading) === true ? this.#freeBytes : undefined;
    const { holdsLease, kind } = handle.view();
    const { loop, sharding } = handle.stats();
    const renewedAt = holdsLease ? sharding.leaseRenewedAt : undefined;
    return {
      version,
      loopDelayMs: loop.delayP99Ms,
      ...(kind !== 'non-member' && { holdsLease }),
      ...(renewedAt !== undefined && { leaseAgeMs: Math.round(handle.now() - renewedAt) }),
      ...(freeBytes !== undefined && { freeBytes }),
      ...(identity !== undefined && { certificateLeftMs: certificateTime(identity.material, wall()).leftMs }),
    };
  }

  async #readDisk(directory: string): Promise<void> {
    const disk = await statfs(directory).catch(() => undefined);
    this.#freeBytes = disk && disk.bavail * disk.bsize;
    this.#reading = undefined;
  }
}
