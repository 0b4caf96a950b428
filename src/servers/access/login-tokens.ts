/**
 * Login tokens, which are issued to users who log in with a password. The issuing node signs the token, and every node
 * can verify it with the public keys in the store. A login therefore does not need a log entry, and the token is valid
 * on every node.
 */
import { createPublicKey, generateKeyPairSync, hash, type KeyObject, sign, verify } from 'node:crypto';
import type { AuthUser, LoginKey } from '../../model/security/auth.ts';

/** The lifetime of a token. When it expires, the client must request a new one, which etcd clients do automatically. */
export const TOKEN_MS: number = 24 * 3_600_000;
/** How long a key is used for signing before the node generates a new one. */
const SIGNING_MS: number = 24 * 3_600_000;
/**
 * The grace period in which a client may still use an expired token to reopen its watches and renew its leases. The
 * `etcd3` npm package reconnects with its old token, and would otherwise wait for events forever.
 */
const STREAM_GRACE_MS: number = 6 * 24 * 3_600_000;
/** The number of leading characters of a public key that identify it in a token. */
const KEY_NAME_LENGTH = 8;
const PASSWORD_MARK_LENGTH = 12;
/** One token for every connection that a node accepts. */
const VERIFIED_MAX = 20_000;

/** Every change to the users checks all open streams again, which must not repeat the cryptography for each. */
const verified: Map<string, { readonly publicKey: string; readonly claims: LoginClaims }> = new Map();
const marks: WeakMap<AuthUser, string> = new WeakMap();

/** The claims in a token. */
export interface LoginClaims {
  readonly user: string;
  /** The expiry time, in Unix milliseconds. */
  readonly endsAt: number;
  /**
   * The {@link passwordMark} of the password that the token was issued for. Changing the password invalidates the
   * token.
   */
  readonly password: string;
}

/** Signs tokens with a private key that never leaves this process. */
export class TokenSigner {
  readonly key: LoginKey;
  readonly #privateKey: KeyObject;
  readonly #tokenMs: number;

  constructor(now: number, tokenMs: number = TOKEN_MS) {
    const { publicKey, privateKey } = generateKeyPairSync('ed25519');
    this.#privateKey = privateKey;
    this.#tokenMs = tokenMs;
    this.key = {
      publicKey: String(publicKey.export({ format: 'jwk' }).x),
      endsAt: now + SIGNING_MS + tokenMs + STREAM_GRACE_MS,
    };
  }

  /** Returns true if a token signed now would outlive the key. */
  needsRotation(now: number): boolean {
    return now + this.#tokenMs + STREAM_GRACE_MS > this.key.endsAt;
  }

  sign(user: AuthUser, now: number): string {
    const claims: LoginClaims = { user: user.name, endsAt: now + this.#tokenMs, password: passwordMark(user) };
    const text = Buffer.from(JSON.stringify(claims)).toString('base64url');
    const signature = sign(null, Buffer.from(text), this.#privateKey).toString('base64url');
    return `${this.key.publicKey.slice(0, KEY_NAME_LENGTH)}.${text}.${signature}`;
  }
}

/** Returns a token's claims, or undefined if none of the keys signed it. */
export function readLoginToken(token: string, keys: readonly LoginKey[]): LoginClaims | undefined {
  const [name = '', text = '', signature = '', ...rest] = token.split('.');
  if (name.length !== KEY_NAME_LENGTH || rest.length > 0) return undefined;
  const known = verified.get(token);
  if (keys.some(({ publicKey }) => publicKey === known?.publicKey)) return known?.claims;
  const signer = keys
    .filter(({ publicKey }) => publicKey.startsWith(name))
    .find(({ publicKey }) =>
      verify(null, Buffer.from(text), publicKeyOf(publicKey), Buffer.from(signature, 'base64url')),
    );
  if (signer === undefined) return undefined;
  // The token was signed by a node in this cluster, so its payload has the format that `sign` produces.
  const claims = JSON.parse(Buffer.from(text, 'base64url').toString()) as LoginClaims;
  verified.set(token, { publicKey: signer.publicKey, claims });
  if (verified.size > VERIFIED_MAX) verified.delete(verified.keys().next().value as string);
  return claims;
}

/** Returns a fingerprint that changes when the password changes, without revealing anything about the password. */
export function passwordMark(user: AuthUser): string {
  const mark = marks.get(user) ?? hash('sha256', user.passwordHash, 'base64url').slice(0, PASSWORD_MARK_LENGTH);
  marks.set(user, mark);
  return mark;
}

function publicKeyOf(x: string): KeyObject {
  return createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' });
}
