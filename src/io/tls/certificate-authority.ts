/**
 * Creates the cluster's certificate authority (CA), and signs node and user certificates. Node.js can parse
 * certificates, but cannot create them.
 */
import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  hash,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto';
import { utf8 } from '../../base/bytes.ts';
import { FunkError } from '../../base/errors.ts';
import { identityUri, type Identity, isSecretDomain } from '../../model/security/identity.ts';
import { parseIpAddress } from '../../wire/memberlist/address.ts';
import {
  bitString,
  integer,
  octets,
  oid,
  pem,
  sequence,
  setOf,
  tagged,
  taggedBytes,
  text,
  time,
  booleanTrue,
} from './der.ts';
import { CLIENT_AUTH, SERVER_AUTH } from './trust-anchors.ts';

const DAY_MS = 86_400_000;
/** The lifetime of a node or user certificate. */
export const CERTIFICATE_LIFETIME_MS: number = 90 * DAY_MS;
const CA_LIFETIME_MS = 20 * 365 * DAY_MS;
/** Certificates are backdated by this amount, so that machines whose clocks are behind accept them immediately. */
export const BACKDATE_MS: number = DAY_MS;
/**
 * The CA certificate is backdated further than other certificates. If the clock is ahead when a CA is created, voters
 * can replace their own certificates once the clock is corrected, but they cannot replace the CA. The value is less
 * than a certificate's lifetime, so that a voter whose clock is behind by this much still issues valid certificates.
 */
const CA_BACKDATE_MS = 60 * DAY_MS;
/** A CA that is derived from a secret has no creation time. */
export const SECRET_CA_VALIDITY: Pick<Content, 'startsAt' | 'endsAt'> = {
  startsAt: Date.UTC(2025, 0),
  endsAt: Date.UTC(2125, 0),
};
const HOSTS_MAX = 64;
const DNS_NAME = /^(?=.{1,253}$)[A-Za-z0-9_](?:[A-Za-z0-9_-]{0,62})(?:\.[A-Za-z0-9_-]{1,63})*$/;
/** The hosts that clients on the same machine connect to. */
const LOCAL_HOSTS = ['localhost', '127.0.0.1', '::1'];

const ECDSA_WITH_SHA256 = '1.2.840.10045.4.3.2';
const COMMON_NAME = '2.5.4.3';
const EXTENSION = {
  subjectKeyId: '2.5.29.14',
  keyUsage: '2.5.29.15',
  alternativeNames: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  authorityKeyId: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
};

/** A CA's certificate and signing key, in PEM. */
export interface CertificateAuthority {
  readonly certificate: string;
  readonly key: string;
  /**
   * The bridge certificates, which chain this CA to the old one during a CA rotation. They let a peer that trusts only
   * the old CA accept certificates signed by this one.
   */
  readonly bridge?: string;
}

export interface KeyPair {
  /** The private key, as PEM-encoded PKCS#8. */
  readonly privateKey: string;
  /** The public key, as a DER-encoded SubjectPublicKeyInfo. */
  readonly publicKey: Uint8Array;
}

export interface CertificateRequest {
  readonly identity: Identity;
  /** The public key, as a DER-encoded SubjectPublicKeyInfo. */
  readonly publicKey: Uint8Array;
  /** The host names and IP addresses that clients use to reach the node. */
  readonly hosts?: readonly string[];
  /** The current time, in Unix milliseconds. */
  readonly now: number;
  readonly lifetimeMs?: number;
}

/** The certificate request contains an invalid key or host, so it is rejected regardless of the caller. */
export class BadCertificateRequestError extends FunkError {
  readonly code = 'FUNK_BAD_CERTIFICATE_REQUEST';
}

export function newKeyPair(): KeyPair {
  const { privateKey, publicKey } = generateKeyPairSync('ec', {
    namedCurve: 'prime256v1',
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
    publicKeyEncoding: { type: 'spki', format: 'der' },
  });
  return { privateKey, publicKey: new Uint8Array(publicKey) };
}

/** Generates a trust domain of 16 hex digits. */
export function newDomain(): string {
  const domain = randomBytes(8).toString('hex');
  return isSecretDomain(domain) ? newDomain() : domain;
}

/** Creates a CA. `former` is the CA that the new one will replace, if any. */
export function createCa(domain: string, now: number, former?: CertificateAuthority): CertificateAuthority {
  const { privateKey, publicKey } = newKeyPair();
  // During a rotation, both CAs have the same domain. The random suffix lets verifiers find the right one by name.
  const name = commonName(`funknode ${domain} ${randomBytes(4).toString('hex')}`);
  const content = { ...caContent(name, publicKey), startsAt: now - CA_BACKDATE_MS, endsAt: now + CA_LIFETIME_MS };
  const authority = { certificate: signCertificate(privateKey, content), key: privateKey };
  if (former === undefined) return authority;
  const signer = new X509Certificate(former.certificate);
  const issuer = commonName(commonNameOf(signer));
  const extensions = [...content.extensions, authorityKeyId(signer)];
  return { ...authority, bridge: signCertificate(former.key, { ...content, issuer, extensions }) + former.certificate };
}

/**
 * Returns the CA for a key that is derived from a secret. Each call gives a different certificate, because serial numbers
 * and ECDSA signatures are random. Verifiers treat them as one CA, because they have the same name and key.
 */
export function secretCa(domain: string, { privateKey, publicKey }: KeyPair): CertificateAuthority {
  const content = { ...caContent(commonName(`funknode ${domain}`), publicKey), ...SECRET_CA_VALIDITY };
  return { certificate: signCertificate(privateKey, content), key: privateKey };
}

function caContent(name: Uint8Array, publicKey: Uint8Array): Omit<Content, 'startsAt' | 'endsAt'> {
  const extensions = [
    // There is no path length constraint, because this CA also signs the next one.
    extension(EXTENSION.basicConstraints, sequence(booleanTrue()), true),
    // Bits 5 and 6 are keyCertSign and cRLSign.
    extension(EXTENSION.keyUsage, bitString(Uint8Array.of(0b0000_0110), 1), true),
    extension(EXTENSION.subjectKeyId, octets(computeKeyId(publicKey))),
  ];
  return { issuer: name, subject: name, publicKey, extensions };
}

/**
 * Returns the certificate in PEM, followed by the CA's bridge and the CA certificate. The bridge comes first because
 * OpenSSL uses the first issuer that it finds.
 * @throws {BadCertificateRequestError}
 */
export function issueCertificate(authority: CertificateAuthority, request: CertificateRequest): string {
  const { identity, publicKey, now, hosts = [], lifetimeMs = CERTIFICATE_LIFETIME_MS } = request;
  checkPublicKey(publicKey);
  if (hosts.length > HOSTS_MAX)
    throw new BadCertificateRequestError(
      `${hosts.length} hosts were given, but a certificate can hold at most ${HOSTS_MAX}`,
    );
  const issuer = new X509Certificate(authority.certificate);
  const isNode = identity.kind === 'node';
  const names = isNode ? [...new Set([...LOCAL_HOSTS, ...hosts])].map(hostName) : [];
  // GeneralName tag 6 is a URI.
  const uri = taggedBytes(6, utf8(identityUri(identity)));
  const certificate = signCertificate(authority.key, {
    issuer: commonName(commonNameOf(issuer)),
    subject: commonName(isNode ? identity.nodeId : identity.user),
    publicKey,
    startsAt: now - BACKDATE_MS,
    endsAt: now + lifetimeMs,
    extensions: [
      extension(EXTENSION.basicConstraints, sequence(), true),
      // Bit 0 is digitalSignature.
      extension(EXTENSION.keyUsage, bitString(Uint8Array.of(0b1000_0000), 7), true),
      extension(
        EXTENSION.extendedKeyUsage,
        sequence(...(isNode ? [SERVER_AUTH, CLIENT_AUTH] : [CLIENT_AUTH]).map(oid)),
      ),
      extension(EXTENSION.subjectKeyId, octets(computeKeyId(publicKey))),
      authorityKeyId(issuer),
      extension(EXTENSION.alternativeNames, sequence(uri, ...names)),
    ],
  });
  return certificate + (authority.bridge ?? '') + authority.certificate;
}

interface Content {
  readonly issuer: Uint8Array;
  readonly subject: Uint8Array;
  readonly publicKey: Uint8Array;
  readonly startsAt: number;
  readonly endsAt: number;
  readonly extensions: readonly Uint8Array[];
}

/** Encodes and signs a certificate (RFC 5280 §4.1). */
function signCertificate(key: string, { issuer, subject, publicKey, startsAt, endsAt, extensions }: Content): string {
  const algorithm = sequence(oid(ECDSA_WITH_SHA256));
  const serial = randomBytes(16);
  // The serial number must not be negative or have a leading zero byte.
  serial[0] = ((serial[0] as number) & 0x7f) | 0x40;
  const content = sequence(
    tagged(0, integer(Uint8Array.of(2))),
    integer(serial),
    algorithm,
    issuer,
    sequence(time(startsAt), time(endsAt)),
    subject,
    publicKey,
    tagged(3, sequence(...extensions)),
  );
  const signature = sign('sha256', content, createPrivateKey(key));
  return pem('CERTIFICATE', sequence(content, algorithm, bitString(signature)));
}

function extension(id: string, content: Uint8Array, isCritical = false): Uint8Array {
  return sequence(oid(id), ...(isCritical ? [booleanTrue()] : []), octets(content));
}

/**
 * Encodes the authority key identifier. RFC 5280 §4.2.1.1 requires this extension in every certificate that is not
 * self-signed, and strict verifiers enforce the requirement.
 */
function authorityKeyId(issuer: X509Certificate): Uint8Array {
  return extension(EXTENSION.authorityKeyId, sequence(taggedBytes(0, computeKeyId(publicKeyOf(issuer)))));
}

function commonName(name: string): Uint8Array {
  return sequence(setOf(sequence(oid(COMMON_NAME), text(name))));
}

function commonNameOf(certificate: X509Certificate): string {
  return /^CN=(.*)$/m.exec(certificate.subject)?.[1] ?? '';
}

/** Computes a key identifier. RFC 5280 §4.2.1.2 lets each CA choose its own method. */
function computeKeyId(publicKey: Uint8Array): Uint8Array {
  return new Uint8Array(hash('sha256', publicKey, 'buffer').subarray(0, 20));
}

function publicKeyOf(certificate: X509Certificate): Uint8Array {
  return new Uint8Array(certificate.publicKey.export({ type: 'spki', format: 'der' }));
}

/** Encodes a host as a GeneralName. Tag 2 is a DNS name, and tag 7 is an IP address. */
function hostName(host: string): Uint8Array {
  const address = parseIpAddress(host);
  if (address !== undefined) return taggedBytes(7, address);
  if (!DNS_NAME.test(host)) throw new BadCertificateRequestError(`"${host}" is neither an IP address nor a host name`);
  return taggedBytes(2, utf8(host));
}

/**
 * Accepts only keys on the curve that {@link newKeyPair} uses. Other keys may be weak, or too slow to use on every
 * connection.
 */
function checkPublicKey(der: Uint8Array): void {
  try {
    const key = createPublicKey({ key: Buffer.from(der), format: 'der', type: 'spki' });
    if (key.asymmetricKeyDetails?.namedCurve === 'prime256v1') return;
  } catch (cause) {
    throw new BadCertificateRequestError('the public key cannot be read', { cause });
  }
  throw new BadCertificateRequestError('the public key does not use the curve prime256v1');
}
