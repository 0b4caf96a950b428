/** Derives a cluster's CA, trust domain and gossip key from its secret. See docs/internals/secret.md. */
import { createECDH, createPrivateKey, createPublicKey, hkdfSync } from 'node:crypto';
import { SECRET_DOMAIN_PREFIX } from '../../model/security/identity.ts';
import type { Secrets } from '../cluster-secret.ts';
import { type CertificateAuthority, type KeyPair, secretCa } from './certificate-authority.ts';

/** The order of the curve P-256 (SEC 2 §2.4.2). */
const CURVE_ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

export interface SecretTrust {
  /** The first secret's CA, which signs certificates. */
  readonly authority: CertificateAuthority;
  /** The first secret's trust domain. */
  readonly domain: string;
  /** The CA certificate of each secret. */
  readonly authorities: readonly string[];
  /** The gossip key of each secret. */
  readonly gossipKeys: readonly Uint8Array[];
}

export function deriveTrust(secrets: Secrets): SecretTrust {
  const caOf = (secret: string): CertificateAuthority => secretCa(deriveDomain(secret), deriveKeyPair(secret));
  const [first, ...others] = secrets;
  const authority = caOf(first);
  return {
    authority,
    domain: deriveDomain(first),
    authorities: [authority, ...others.map(caOf)].map(({ certificate }) => certificate),
    gossipKeys: secrets.map((secret) => new Uint8Array(derive(secret, 'gossip key', 32))),
  };
}

export function deriveDomain(secret: string): string {
  return SECRET_DOMAIN_PREFIX + derive(secret, 'trust domain', 5).toString('hex');
}

/** Reduces 64 more bits than the key has, which makes the bias negligible (FIPS 186-5 A.2.1). */
function deriveKeyPair(secret: string): KeyPair {
  const scalar = (BigInt(`0x${derive(secret, 'CA key', 40).toString('hex')}`) % (CURVE_ORDER - 1n)) + 1n;
  const d = Buffer.from(scalar.toString(16).padStart(64, '0'), 'hex');
  const curve = createECDH('prime256v1');
  curve.setPrivateKey(d);
  // An uncompressed point is the byte 4 and the two coordinates.
  const point = curve.getPublicKey();
  const x = point.toString('base64url', 1, 33);
  const y = point.toString('base64url', 33);
  const key = { kty: 'EC', crv: 'P-256', x, y };
  const privateKey = createPrivateKey({ format: 'jwk', key: { ...key, d: d.toString('base64url') } });
  return {
    privateKey: String(privateKey.export({ type: 'pkcs8', format: 'pem' })),
    publicKey: new Uint8Array(createPublicKey({ format: 'jwk', key }).export({ type: 'spki', format: 'der' })),
  };
}

/** The salt and the purposes must never change, because all versions must derive the same keys. */
function derive(secret: string, purpose: string, bytes: number): Buffer {
  return Buffer.from(hkdfSync('sha256', secret, 'funknode secret 1', purpose, bytes));
}
