/** Keeps a user's credential and its file up to date while any client uses it, and warns if it cannot. */
import { statSync } from 'node:fs';
import { withoutContext } from '../io/no-context.ts';
import { SystemClock } from '../io/system-clock.ts';
import { type Credential, readCredential, writeCredential } from '../io/tls/credential-file.ts';
import { type Endpoint, parseEndpoint } from '../model/endpoint.ts';
import { errorMessage } from '../model/text/error-text.ts';
import { emitWarning } from '../io/process-warning.ts';

/** The minimum interval between checks of the file. */
export const FILE_CHECK_INTERVAL_MS = 100;
export const RENEWAL_CHECK_INTERVAL_MS = 600_000;
/** Once its last client has closed, a check that has taken this long tries no further nodes. */
const CLOSING_CHECK_MS = 5_000;
const DAY_MS = 86_400_000;
const WARN_BEFORE_EXPIRY_MS = 30 * DAY_MS;

export interface RenewingClient {
  /** Returns management or gossip endpoints of the cluster, starting with the most promising. */
  readonly nodes: (isCanceled: () => boolean) => Iterable<Endpoint> | AsyncIterable<Endpoint>;
  /** Returns false if the client knows that the CA is not being rotated, which saves a connection. */
  readonly mayBeRotating?: () => boolean;
}

export class RenewedCredential {
  readonly #path: string | undefined;
  readonly #clients: Set<RenewingClient> = new Set();
  readonly #clock: SystemClock = new SystemClock();
  #current: Credential;
  /** The certificate that the file had when it was last read or written. */
  #savedCertificate: string;
  #fingerprint = '';
  #readAt = 0;
  #checkAt = 0;
  #warnAt = 0;
  #isChecking = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(given: Credential & { readonly path?: string }) {
    this.#current = given;
    this.#path = given.path;
    this.#savedCertificate = given.certificate;
  }

  get value(): Credential {
    if (this.#path !== undefined && performance.now() >= this.#readAt) this.#reload(this.#path);
    return this.#current;
  }

  add(client: RenewingClient): void {
    this.#clients.add(client);
    this.#timer ??= withoutContext(() => setInterval(() => void this.#check(), RENEWAL_CHECK_INTERVAL_MS).unref());
  }

  remove(client: RenewingClient): void {
    this.#clients.delete(client);
    if (this.#clients.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  /** A short-lived client gains nothing from a renewal that it cannot save. */
  onUse(): void {
    if (this.#path !== undefined && performance.now() >= this.#checkAt) void withoutContext(() => this.#check());
  }

  #reload(path: string): void {
    this.#readAt = performance.now() + FILE_CHECK_INTERVAL_MS;
    const fingerprint = fileFingerprint(path);
    if (fingerprint === undefined || fingerprint === this.#fingerprint) return;
    const found = readIfValid(path);
    // The read is repeated, because the file can become readable without changing its fingerprint.
    if (found === undefined) return;
    this.#fingerprint = fingerprint;
    if (!this.#isSameUser(found)) return;
    // A read-only file that was only mounted again must not undo a renewal.
    if (this.#isUnsaved && found.certificate === this.#savedCertificate) return;
    this.#savedCertificate = found.certificate;
    this.#current = { ...this.#current, ...found };
  }

  get #isUnsaved(): boolean {
    return this.#current.certificate !== this.#savedCertificate;
  }

  #isSameUser({ user, domain }: Credential): boolean {
    return user === this.#current.user && domain === this.#current.domain;
  }

  /** It never rejects. */
  async #check(): Promise<void> {
    if (this.#isChecking || this.#clients.size === 0) return;
    this.#isChecking = true;
    this.#checkAt = performance.now() + RENEWAL_CHECK_INTERVAL_MS;
    await this.#renewIfDue().catch((error: unknown) => this.#warn(`cannot be renewed: ${errorMessage(error)}`));
    if (this.#isUnsaved) this.#save(this.#path);
    this.#isChecking = false;
  }

  /** A credential is due once half of its lifetime has passed, or if a new CA has started issuing certificates. */
  async #renewIfDue(): Promise<void> {
    const clients = [...this.#clients];
    const startedAt = performance.now();
    const { credentialExpiry } = await import('./login.ts');
    const { isRotatingAtAnyNode, renewAtAnyNode } = await import('./renewal-calls.ts');
    const held = this.value;
    const { endsAt, isHalfOver } = credentialExpiry(held);
    const isCanceled = (): boolean => this.#clients.size === 0 && performance.now() - startedAt >= CLOSING_CHECK_MS;
    const search = { nodes: () => nodesOf(clients, held, isCanceled), isCanceled };
    if (!isHalfOver) {
      if (clients.some((client) => client.mayBeRotating?.() === false)) return;
      const isRotating = await isRotatingAtAnyNode(held, search);
      if (!isRotating) return;
    }
    try {
      const renewed = await renewAtAnyNode(held, search);
      // The user may have logged in again in the meantime.
      if (this.value.certificate === held.certificate) this.#current = renewed;
    } catch (error) {
      if (isHalfOver && endsAt - this.#clock.wall() > WARN_BEFORE_EXPIRY_MS) return;
      const until = isHalfOver ? new Date(endsAt).toISOString() : 'the cluster drops its old CA';
      this.#warn(
        `is valid only until ${until}, and cannot be renewed (${errorMessage(error)}): ` +
          `let this program reach a voter's management port, or run "funkctl login" again`,
      );
    }
  }

  #save(path: string | undefined): void {
    if (path === undefined) {
      this.#savedCertificate = this.#current.certificate;
      return this.#warn('was renewed only in memory, so any stored copy will expire: load it with readCredential()');
    }
    const found = readIfValid(path);
    // Another user has logged in since, and now owns the file.
    if (found !== undefined && !this.#isSameUser(found)) return;
    try {
      writeCredential(this.#current, path);
      this.#savedCertificate = this.#current.certificate;
    } catch (error) {
      this.#warn(
        `was renewed only in memory (${errorMessage(error)}): make its directory writable or replace the file, ` +
          'or this program cannot connect when it restarts after the old certificate has expired',
      );
    }
  }

  #warn(problem: string): void {
    if (this.#clock.wall() < this.#warnAt) return;
    this.#warnAt = this.#clock.wall() + DAY_MS;
    const where = this.#path === undefined ? '' : ` in ${this.#path}`;
    emitWarning(`the credential for ${this.#current.user}${where} ${problem}`, {
      /** A warning that a client cannot renew its credential, or cannot save the renewed one. */
      code: 'FUNK_CREDENTIAL_EXPIRING',
    });
  }
}

async function* nodesOf(
  clients: readonly RenewingClient[],
  { endpoints }: Credential,
  isCanceled: () => boolean,
): AsyncGenerator<Endpoint> {
  for (const client of clients) yield* client.nodes(isCanceled);
  yield* endpoints.flatMap((endpoint) => parseEndpoint(endpoint) ?? []);
}

/**
 * Returns a fingerprint of the file. Returns undefined for a pipe, which can be read only once, and for a file that is
 * inaccessible or missing, as after `funkctl logout`.
 */
function fileFingerprint(path: string): string | undefined {
  try {
    const found = statSync(path, { throwIfNoEntry: false });
    return found?.isFile() ? `${found.ino} ${found.mtimeMs} ${found.size}` : undefined;
  } catch {
    return undefined;
  }
}

function readIfValid(path: string): Credential | undefined {
  try {
    return readCredential(path);
  } catch {
    return undefined;
  }
}
