/**
 * Tracks a client's current credentials. A user's credential is reloaded and renewed for as long as the client is open,
 * so even a program that runs for years needs to load it only once.
 */
import type { Credential } from '../io/tls/credential-file.ts';
import { SecureConnect } from '../io/tls/secure-connect.ts';
import type { ClusterCredentials } from './client-options.ts';
import { RenewedCredential, type RenewingClient } from './renewed-credential.ts';

/** Clients that were given the same object share its renewals, which may exist only in memory. */
const renewed: WeakMap<Credential, RenewedCredential> = new WeakMap();

export class CurrentCredentials {
  readonly connect: SecureConnect;
  readonly #given: ClusterCredentials | undefined;
  readonly #client: RenewingClient | undefined;
  readonly #renewed: RenewedCredential | undefined;

  /** Without `client`, it only follows the file and the renewals of other clients. */
  constructor(given: ClusterCredentials | undefined, client?: RenewingClient) {
    this.#given = given;
    this.#client = client;
    if (given !== undefined && isUserCredential(given)) {
      this.#renewed = renewed.get(given) ?? new RenewedCredential(given);
      renewed.set(given, this.#renewed);
      if (client !== undefined) this.#renewed.add(client);
    }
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
    return this.#renewed?.value ?? this.#given;
  }

  /** Must be called when the client uses the cluster, because the program may exit before the timer fires. */
  onUse(): void {
    this.#renewed?.onUse();
  }

  close(): void {
    if (this.#client !== undefined) this.#renewed?.remove(this.#client);
  }
}

function isUserCredential(credentials: ClusterCredentials): credentials is ClusterCredentials & Credential {
  return 'user' in credentials && 'endpoints' in credentials && credentials.certificate !== undefined;
}
