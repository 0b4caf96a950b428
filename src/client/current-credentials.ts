/**
 * Tracks a client's current credentials. Credentials from a `funkctl login` file are reloaded when the file changes,
 * and renewed while the client is in use. Even a program that runs for years therefore needs to load them only once.
 */
import { statSync } from 'node:fs';
import { type Credential, readCredential, type StoredCredential, writeCredential } from '../io/tls/credential-file.ts';
import { SecureConnect } from '../io/tls/secure-connect.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { ClusterCredentials } from './client-options.ts';

/** The minimum intervals between checks of the file and between renewal attempts. */
export const FILE_CHECK_INTERVAL_MS = 100;
const RENEW_EVERY_MS = 600_000;
const RENEWAL_TIMEOUT_MS = 10_000;

export class CurrentCredentials {
  readonly connect: SecureConnect;
  #current: ClusterCredentials | undefined;
  #seen = '';
  #nextCheckAt = 0;
  #renewAt = 0;

  constructor(given: ClusterCredentials | undefined) {
    this.#current = given;
    const isPlain = given === undefined || (given.login !== undefined && given.authorities.length === 0);
    const material = (): ClusterCredentials => this.value ?? { authorities: [] };
    const identity = {
      plain: 'refused' as const,
      get material() {
        return material();
      },
    };
    this.connect = new SecureConnect(isPlain ? undefined : identity);
  }

  /** The current credentials. After a change, this returns a new object. */
  get value(): ClusterCredentials | undefined {
    const held = this.#current;
    if (held === undefined || !isStored(held) || performance.now() < this.#nextCheckAt) return held;
    this.#nextCheckAt = performance.now() + FILE_CHECK_INTERVAL_MS;
    const stamp = fileFingerprint(held.path);
    if (stamp !== undefined && stamp !== this.#seen) {
      this.#seen = stamp;
      this.#current = { ...held, ...readRenewed(held) };
    }
    return this.#current;
  }

  /**
   * Records that the credentials were used with the node at `at`. They are renewed through that node once half of their
   * lifetime has passed, or if a new CA has started issuing certificates.
   */
  onUse(at: Endpoint): void {
    const held = this.#current;
    if (held === undefined || !isStored(held) || performance.now() < this.#renewAt) return;
    this.#renewAt = performance.now() + RENEW_EVERY_MS;
    // Ignore failures, because there will be many more attempts before the certificate expires.
    this.#renew(at, held).catch(() => undefined);
  }

  async #renew(at: Endpoint, held: StoredCredential): Promise<void> {
    const { credentialExpiry: endOf, isCaBeingRotated: isExchanging, renewLogin } = await import('./login.ts');
    const signal = AbortSignal.timeout(RENEWAL_TIMEOUT_MS);
    if (!endOf(held).isHalfOver && !(await isExchanging(at, held, signal))) return;
    const renewed = { ...held, ...(await renewLogin(at, held, { signal })) };
    this.#current = renewed;
    // If the program is not allowed to write the file, the renewed credential is kept only in memory.
    writeCredential(renewed, held.path);
  }
}

function isStored(credentials: ClusterCredentials): credentials is ClusterCredentials & StoredCredential {
  return 'path' in credentials && 'user' in credentials && credentials.certificate !== undefined;
}

/** Returns a fingerprint of the file, or undefined if it is inaccessible or missing, as after `funkctl logout`. */
function fileFingerprint(path: string): string | undefined {
  try {
    const found = statSync(path, { throwIfNoEntry: false });
    return found && `${found.ino} ${found.mtimeMs} ${found.size}`;
  } catch {
    return undefined;
  }
}

/** Reads the stored credential. Returns an empty object if the file is corrupt or now holds a different identity. */
function readRenewed({ path, user, domain }: StoredCredential): Partial<Credential> {
  try {
    const found = readCredential(path);
    return found.user === user && found.domain === domain ? found : {};
  } catch {
    return {};
  }
}
