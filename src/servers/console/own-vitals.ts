/** The vitals of this node, read at the moment of the question. */
import { statfs } from 'node:fs/promises';
import type { Vitals } from './view/vitals.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { certificateTime } from '../../io/tls/certificate-time.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { settledWithin } from '../../io/with-timeout.ts';

/** The rest is told even if the disk hangs. */
const DISK_MS = 300;

export interface VitalsSources {
  readonly handle: NodeHandle;
  /** Of funknode. */
  readonly version: string;
  /** Milliseconds since 1970. */
  readonly wall: () => number;
  /** Undefined: the node keeps nothing on a disk. */
  readonly dataDir?: string | undefined;
  /** Of a secured node. */
  readonly identity?: TlsIdentity | undefined;
}

export class OwnVitals {
  readonly #sources: VitalsSources;
  #freeBytes: number | undefined;
  /** One at a time: on a disk that hangs, each would keep one of the few threads for files. */
  #reading: Promise<boolean> | undefined;

  constructor(sources: VitalsSources) {
    this.#sources = sources;
  }

  async read(): Promise<Vitals> {
    const { handle, version, wall, dataDir, identity } = this.#sources;
    if (dataDir !== undefined) this.#reading ??= settledWithin(this.#readDisk(dataDir), DISK_MS);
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

  async #readDisk(folder: string): Promise<void> {
    const disk = await statfs(folder).catch(() => undefined);
    this.#freeBytes = disk && disk.bavail * disk.bsize;
    this.#reading = undefined;
  }
}
