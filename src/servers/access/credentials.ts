/** Resolves a certificate, token or password to the user or node that it identifies. */
import { accessTokenIn, basicLogin, isAccessToken } from '../../api/access/authorization-header.ts';
import type { Caller } from '../../model/security/access.ts';
import { type AccessToken, type AuthUser, type AuthView, belongsToUser } from '../../model/security/auth.ts';
import { accordingToClock } from '../../io/tls/clock-text.ts';
import type { Identity } from '../../model/security/identity.ts';
import { verifySecret, parseToken } from '../../io/tls/token-text.ts';
import { passwordMark, readLoginToken } from './login-tokens.ts';
import type { Passwords } from './passwords.ts';
import { isSecretHolder } from '../../model/security/identity.ts';
import { ROOT } from './user-permissions.ts';

const SECRET_HOLDER: AuthUser = { name: ROOT, roles: [ROOT], passwordHash: '', since: 0 };

export type Credential = {
  readonly shown: 'certificate' | 'token' | 'password';
  /** The expiry time, in Unix milliseconds. */
  readonly endsAt: number | undefined;
} & (
  | { readonly kind: 'user'; readonly user: AuthUser }
  | { readonly kind: 'node'; readonly identity: Extract<Identity, { kind: 'node' }> }
);

/**
 * A caller that stays authenticated after its token has expired. Before it expires, the token is still checked as
 * usual, because it may have been revoked.
 */
class LongLivedCaller implements Caller {
  readonly address: string;
  readonly identity: Identity | undefined;
  readonly token: string | undefined;
  readonly endsAt: number;
  readonly #user: string;
  readonly #password: string;
  readonly #since: number;

  constructor({ address, identity, token }: Caller, { user, endsAt }: Extract<Credential, { kind: 'user' }>) {
    this.address = address;
    this.identity = identity;
    this.token = token;
    this.endsAt = endsAt ?? Number.POSITIVE_INFINITY;
    this.#user = user.name;
    this.#password = passwordMark(user);
    this.#since = user.since;
  }

  revalidate(view: AuthView): Credential | undefined {
    const found = asUser(view, this.#user, 'token', this.endsAt);
    if (found?.kind !== 'user' || found.user.since !== this.#since) return undefined;
    return passwordMark(found.user) === this.#password ? found : undefined;
  }
}

/** The maximum number of tokens whose verification result is cached. */
const CACHE_ENTRIES_MAX = 10_000;

export class Credentials {
  readonly #passwords: Passwords;
  readonly #wall: () => number;
  /** The credential for each verified token. The cache is cleared when users change. */
  readonly #known: Map<string, Credential> = new Map();
  /**
   * The verified logins. Each one records the user name and the password hash that was stored at the time of
   * verification.
   */
  readonly #logins: Map<string, Pick<AuthUser, 'name' | 'passwordHash'>> = new Map();

  constructor(passwords: Passwords, wall: () => number) {
    this.#passwords = passwords;
    this.#wall = wall;
  }

  /** Clears the token cache. Call it when users have changed. */
  forget(): void {
    this.#known.clear();
  }

  /** See {@link AccessControl.lasting}. */
  longLived(caller: Caller, view: AuthView): Caller {
    const { token } = caller;
    if (token === undefined || caller instanceof LongLivedCaller) return caller;
    this.#resolveToken(token, view);
    const known = this.#known.get(token);
    if (known?.kind !== 'user' || known.endsAt === undefined) return caller;
    // An expired access token gets no extension, because its holder could have exchanged it for a certificate before it
    // expired.
    if (known.endsAt <= this.#wall() && isAccessToken(token)) return caller;
    return new LongLivedCaller(caller, known);
  }

  /**
   * Returns a caller's credential. A token or password takes precedence over a certificate, because the caller chose it
   * for this request.
   */
  of(caller: Caller, view: AuthView): Credential | undefined {
    const { token, identity } = caller;
    if (caller instanceof LongLivedCaller && caller.endsAt <= this.#wall()) return caller.revalidate(view);
    if (token !== undefined) return this.#resolveToken(token, view);
    if (identity?.kind === 'node') return { kind: 'node', identity, shown: 'certificate', endsAt: undefined };
    if (identity === undefined) return undefined;
    // Clients that start together with a cluster can be faster than the leader that creates the `root` user.
    if (isSecretHolder(identity)) return { kind: 'user', user: SECRET_HOLDER, shown: 'certificate', endsAt: undefined };
    const found = asUser(view, identity.user, 'certificate', undefined);
    return found?.kind === 'user' && belongsToUser(identity, found.user) ? found : undefined;
  }

  /**
   * Verifies a caller's user name and password and caches the result, so that later calls to `of` recognize the caller.
   */
  async checkPassword({ token }: Caller, view: AuthView): Promise<void> {
    const login = token === undefined ? undefined : basicLogin(token);
    if (token === undefined || login === undefined || this.#resolveToken(token, view) !== undefined) return;
    const { name } = login;
    const { passwordHash = '' } = view.users.find((user) => user.name === name) ?? {};
    if (!(await this.#passwords.verify(login.password, passwordHash).catch(() => false))) return;
    if (this.#logins.size >= CACHE_ENTRIES_MAX) this.#logins.clear();
    this.#logins.set(token, { name, passwordHash });
  }

  #resolveToken(token: string, view: AuthView): Credential | undefined {
    // Verifying a password is slow, so it is done separately in `checkPassword`.
    if (/^basic /i.test(token)) {
      const sent = accessTokenIn(token);
      // A real password can look like a token, so fall back to the password check.
      return (sent === undefined ? undefined : this.#resolveToken(sent, view)) ?? this.#resolveLogin(token, view);
    }
    const known = this.#known.get(token) ?? this.#read(token, view);
    return known?.endsAt !== undefined && known.endsAt <= this.#wall() ? undefined : known;
  }

  #resolveLogin(token: string, view: AuthView): Credential | undefined {
    const login = this.#logins.get(token);
    const found = login && asUser(view, login.name, 'password', undefined);
    return found?.kind === 'user' && found.user.passwordHash === login?.passwordHash ? found : undefined;
  }

  /**
   * Verifies a token and caches the result. Invalid tokens are not cached, because anyone can send any number of them.
   */
  #read(token: string, view: AuthView): Credential | undefined {
    const credential = readToken(token, view);
    if (credential === undefined) return undefined;
    if (this.#known.size >= CACHE_ENTRIES_MAX) this.#known.clear();
    this.#known.set(token, credential);
    return credential;
  }
}

/** Returns the stored token whose ID and secret match `text`, even if it has expired. */
function findStoredToken(text: string, view: AuthView): AccessToken | undefined {
  const parts = parseToken(text);
  if (typeof parts === 'string') return undefined;
  const stored = view.tokens.find(({ id }) => id === parts.id);
  return stored !== undefined && verifySecret(parts.secret, stored.secretHash) ? stored : undefined;
}

/**
 * Explains why an otherwise valid token cannot be used to authenticate requests. Returns undefined for any other
 * credential.
 */
export function explainUnusableToken(authorization: string, view: AuthView, now: number): string | undefined {
  const stored = findStoredToken(accessTokenIn(authorization) ?? '', view);
  if (stored?.use.kind === 'join')
    return 'this token is for joining nodes: create a user token with "funkctl token create NAME"';
  if (stored?.isForOneUse === true)
    return 'a single-use token works only with "funkctl login": ask for a token created without --once';
  if (stored !== undefined && stored.endsAt <= now)
    return `this token has expired ${accordingToClock('the node', now)}`;
  return undefined;
}

function readToken(text: string, view: AuthView): Credential | undefined {
  if (isAccessToken(text)) {
    const storedToken = findStoredToken(text, view);
    if (storedToken === undefined) return undefined;
    // A single-use token can only be exchanged for a certificate.
    return storedToken.use.kind === 'login' && !storedToken.isForOneUse
      ? asUser(view, storedToken.use.user, 'token', storedToken.endsAt)
      : undefined;
  }
  const claims = readLoginToken(text, view.loginKeys);
  const found = claims && asUser(view, claims.user, 'token', claims.endsAt);
  return found?.kind === 'user' && passwordMark(found.user) === claims?.password ? found : undefined;
}

function asUser(
  { users }: AuthView,
  name: string,
  shown: Credential['shown'],
  endsAt: number | undefined,
): Credential | undefined {
  const user = users.find((one) => one.name === name);
  return user && { kind: 'user', user, shown, endsAt };
}
