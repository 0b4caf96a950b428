/**
 * Keeps a node's copy of the removed nodes up to date, and in a file. A restarted node applies its log only once it has
 * a leader, and must not accept a removed node until then.
 */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { makeDirectoryDurablySync, writeDurably } from '../../io/storage/durable-files.ts';
import { StateWriter } from '../../io/storage/state-writer.ts';
import { hasCode } from '../../io/platform/system-error.ts';
import type { CurrentIdentity } from '../../io/tls/current-identity.ts';
import type { AuthView, ShutOutNode } from '../../model/security/auth.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { errorMessage } from '../../model/text/error-text.ts';

const FILE = 'REVOKED';

interface Saved {
  /** The cluster that the list belongs to. */
  readonly clusterId?: string | undefined;
  readonly shutOut: readonly ShutOutNode[];
  /** See `AnnouncedCertificate.validAt`. */
  readonly validAt: number;
}

const NOTHING_SAVED: Saved = { shutOut: [], validAt: 0 };

/** Returns the cluster in which the node last ran with a certificate, if it has. */
export function clusterOfSavedList(dataDir: string): string | undefined {
  try {
    return (JSON.parse(readFileSync(join(dataDir, FILE), 'utf8')) as Saved).clusterId;
  } catch {
    return undefined;
  }
}

export class RevocationList {
  readonly #identity: CurrentIdentity;
  readonly #path: string | undefined;
  readonly #logger: Logger;
  #saved: Saved;
  #clusterId: string | undefined;
  /** The auth revision of the list, or undefined until a leader has confirmed one. */
  #revision: number | undefined;
  readonly #writer: StateWriter<Saved> = new StateWriter(
    (saved) => this.#write(saved),
    (error) => this.#warn('write', error),
  );

  constructor(identity: CurrentIdentity, dataDir: string | undefined, logger: Logger) {
    this.#identity = identity;
    this.#path = dataDir === undefined ? undefined : join(dataDir, FILE);
    this.#logger = logger;
    this.#saved = this.#load();
    this.onLeaderLost();
  }

  /** An auth revision at which this node's own certificate was not revoked, or 0. */
  get validAt(): number {
    return this.#saved.validAt;
  }

  /** See {@link StateWriter.close}. */
  close(): Promise<void> {
    return this.#writer.close();
  }

  setValidAt(validAt: number): void {
    this.#save({ ...this.#saved, validAt, clusterId: this.#clusterId });
  }

  /** Takes the list from a state that a leader has confirmed. */
  onConfirmed({ revision, shutOut }: AuthView): void {
    this.#revision = revision;
    this.#identity.shutOut(shutOut, 'confirmed');
    if (!isDeepStrictEqual(shutOut, this.#saved.shutOut))
      this.#save({ ...this.#saved, shutOut, clusterId: this.#clusterId });
  }

  /** Takes the list from this node's own store, unless the store is still catching up through older states. */
  onApplied(view: AuthView): void {
    if (this.#revision !== undefined && view.revision > this.#revision) this.onConfirmed(view);
  }

  /** Forgets another cluster's list, because the nodes that it names may be members of this cluster. */
  onCluster(clusterId: string | undefined): void {
    if (clusterId === undefined || clusterId === this.#clusterId) return;
    if (this.#saved.clusterId !== undefined && this.#saved.clusterId !== clusterId) this.forget();
    this.#clusterId = clusterId;
  }

  forget(): void {
    this.#revision = undefined;
    this.#save(NOTHING_SAVED);
    this.onLeaderLost();
  }

  onLeaderLost(): void {
    this.#identity.shutOut(this.#saved.shutOut, this.#revision === undefined ? 'unknown' : 'stale');
  }

  #save(next: Saved): void {
    if (isDeepStrictEqual(next, this.#saved)) return;
    this.#saved = next;
    this.#writer.save(next);
  }

  async #write(saved: Saved): Promise<void> {
    if (this.#path === undefined) return;
    // Nothing else creates the data directory of a non-voter that has a certificate from the operator's CA.
    makeDirectoryDurablySync(dirname(this.#path));
    await writeDurably(this.#path, `${JSON.stringify(saved)}\n`);
  }

  #load(): Saved {
    if (this.#path === undefined) return NOTHING_SAVED;
    try {
      const { clusterId, shutOut, validAt } = JSON.parse(readFileSync(this.#path, 'utf8')) as Saved;
      if (!Number.isSafeInteger(validAt) || !shutOut.every(isRecord)) throw new Error('the file is malformed');
      return { clusterId, shutOut, validAt };
    } catch (error) {
      if (!hasCode(error, ['ENOENT'])) this.#warn('read', error);
      return NOTHING_SAVED;
    }
  }

  #warn(action: string, error: unknown): void {
    const effect = 'after a start, this node knows the removed nodes only once it has a leader';
    this.#logger.log('warn', 'security', {
      text: `failed to ${action} ${this.#path} (${errorMessage(error)}): ${effect}`,
    });
  }
}

function isRecord({ node, by, before }: ShutOutNode): boolean {
  return typeof node === 'string' && typeof by === 'string' && Number.isSafeInteger(before);
}
