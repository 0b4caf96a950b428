/** The cluster's certificate authority: makes itself, and signs certificates of nodes and users. Node.js reads certificates, but cannot write them. */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto';
import { utf8 } from '../../base/bytes.ts';
import { FunkError } from '../../base/errors.ts';
import { identityUri, type Identity } from '../../model/identity.ts';
import { addressOfHost } from '../../wire/memberlist/address.ts';
import { bitString, integer, octets, oid, pem, sequence, setOf, tagged, taggedBytes, text, time, yes } from './der.ts';
import { CLIENT_AUTH, SERVER_AUTH } from './trust-anchors.ts';

const DAY_MS = 86_400_000;
/** Of a certificate for a node or a user. */
export const CERTIFICATE_LIFE_MS: number = 90 * DAY_MS;
const AUTHORITY_LIFE_MS = 20 * 365 * DAY_MS;
/** Certificates begin in the past: machines whose clocks are behind accept them at once. */
export const EARLY_START_MS: number = DAY_MS;
/**
 * If the clock is ahead when a CA is created, voters can replace their own certificates once it is corrected, but not the CA. This is less than
 * the life of a certificate, so that a voter whose clock is behind by as much still issues valid ones.
 */
const AUTHORITY_EARLY_START_MS = 60 * DAY_MS;
const HOSTS_MAX = 64;
const DNS_NAME = /^(?=.{1,253}$)[A-Za-z0-9_](?:[A-Za-z0-9_-]{0,62})(?:\.[A-Za-z0-9_-]{1,63})*$/;
/** Clients on the same machine use these. */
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

/** What its holder signs with. In PEM. */
export interface Authority {
  readonly certificate: string;
  readonly key: string;
  /**
   * While it takes the place of another authority: certificates that lead from it to that one, so that who believes only the former one believes what this one
   * signs, too.
   */
  readonly bridge?: string;
}

export interface KeyPair {
  /** PKCS#8 in PEM. */
  readonly privateKey: string;
  /** SubjectPublicKeyInfo in DER. */
  readonly publicKey: Uint8Array;
}

export interface CertificateRequest {
  readonly identity: Identity;
  /** SubjectPublicKeyInfo in DER. */
  readonly publicKey: Uint8Array;
  /** Host names and addresses at which clients reach a node. */
  readonly hosts?: readonly string[];
  /** Milliseconds since 1970. */
  readonly now: number;
  readonly lifeMs?: number;
}

/** The request for a certificate cannot be granted to anybody: its key or a host is not valid. */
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

/** 16 hexadecimal digits. */
export function newDomain(): string {
  return randomBytes(8).toString('hex');
}

/** `former`: the one whose place it is to take. */
export function createAuthority(domain: string, now: number, former?: Authority): Authority {
  const { privateKey, publicKey } = newKeyPair();
  // While one authority takes the place of another both have the same domain, and verifiers find the right one by its name.
  const name = commonName(`funknode ${domain} ${randomBytes(4).toString('hex')}`);
  const content = {
    issuer: name,
    subject: name,
    publicKey,
    startsAt: now - AUTHORITY_EARLY_START_MS,
    endsAt: now + AUTHORITY_LIFE_MS,
    extensions: [
      // Without a limit to the length of the chain: the next authority is signed by this one, too.
      extension(EXTENSION.basicConstraints, sequence(yes()), true),
      // keyCertSign and cRLSign: bits 5 and 6.
      extension(EXTENSION.keyUsage, bitString(Uint8Array.of(0b0000_0110), 1), true),
      extension(EXTENSION.subjectKeyId, octets(keyIdOf(publicKey))),
    ],
  };
  const authority = { certificate: signed(privateKey, content), key: privateKey };
  if (former === undefined) return authority;
  const signer = new X509Certificate(former.certificate);
  const issuer = commonName(commonNameOf(signer));
  const extensions = [...content.extensions, authorityKeyId(signer)];
  return { ...authority, bridge: signed(former.key, { ...content, issuer, extensions }) + former.certificate };
}

/**
 * The certificate in PEM, followed by that of the authority, and by its bridge. OpenSSL takes the first issuer that it finds, so the bridge comes first.
 * @throws {BadCertificateRequestError}
 */
export function issueCertificate(authority: Authority, request: CertificateRequest): string {
  const { identity, publicKey, now, hosts = [], lifeMs = CERTIFICATE_LIFE_MS } = request;
  checkPublicKey(publicKey);
  if (hosts.length > HOSTS_MAX)
    throw new BadCertificateRequestError(
      `${hosts.length} hosts were given, but a certificate can hold at most ${HOSTS_MAX}`,
    );
  const issuer = new X509Certificate(authority.certificate);
  const isNode = identity.kind === 'node';
  const names = isNode ? [...new Set([...LOCAL_HOSTS, ...hosts])].map(hostName) : [];
  // Kind 6 of a general name: a URI.
  const uri = taggedBytes(6, utf8(identityUri(identity)));
  const certificate = signed(authority.key, {
    issuer: commonName(commonNameOf(issuer)),
    subject: commonName(isNode ? identity.nodeId : identity.user),
    publicKey,
    startsAt: now - EARLY_START_MS,
    endsAt: now + lifeMs,
    extensions: [
      extension(EXTENSION.basicConstraints, sequence(), true),
      // digitalSignature: bit 0.
      extension(EXTENSION.keyUsage, bitString(Uint8Array.of(0b1000_0000), 7), true),
      extension(
        EXTENSION.extendedKeyUsage,
        sequence(...(isNode ? [SERVER_AUTH, CLIENT_AUTH] : [CLIENT_AUTH]).map(oid)),
      ),
      extension(EXTENSION.subjectKeyId, octets(keyIdOf(publicKey))),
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

/** RFC 5280 §4.1. */
function signed(key: string, { issuer, subject, publicKey, startsAt, endsAt, extensions }: Content): string {
  const algorithm = sequence(oid(ECDSA_WITH_SHA256));
  const serial = randomBytes(16);
  // Neither negative nor with a zero in front.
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
  return sequence(oid(id), ...(isCritical ? [yes()] : []), octets(content));
}

/** RFC 5280 §4.2.1.1 requires it in every certificate that is not self-signed, and strict verifiers enforce that. */
function authorityKeyId(issuer: X509Certificate): Uint8Array {
  return extension(EXTENSION.authorityKeyId, sequence(taggedBytes(0, keyIdOf(publicKeyOf(issuer)))));
}

function commonName(name: string): Uint8Array {
  return sequence(setOf(sequence(oid(COMMON_NAME), text(name))));
}

function commonNameOf(certificate: X509Certificate): string {
  return /^CN=(.*)$/m.exec(certificate.subject)?.[1] ?? '';
}

/** RFC 5280 §4.2.1.2 lets each authority choose how it makes these. */
function keyIdOf(publicKey: Uint8Array): Uint8Array {
  return new Uint8Array(createHash('sha256').update(publicKey).digest().subarray(0, 20));
}

function publicKeyOf(certificate: X509Certificate): Uint8Array {
  return new Uint8Array(certificate.publicKey.export({ type: 'spki', format: 'der' }));
}

/** Kinds of general names: 2 is a DNS name, 7 an address. */
function hostName(host: string): Uint8Array {
  const address = addressOfHost(host);
  if (address !== undefined) return taggedBytes(7, address);
  if (!DNS_NAME.test(host)) throw new BadCertificateRequestError(`"${host}" is neither an address nor a host name`);
  return taggedBytes(2, utf8(host));
}

/** Only keys of the curve that {@link newKeyPair} uses: others may be weak, or too slow for every connection. */
function checkPublicKey(der: Uint8Array): void {
  try {
    const key = createPublicKey({ key: Buffer.from(der), format: 'der', type: 'spki' });
    if (key.asymmetricKeyDetails?.namedCurve === 'prime256v1') return;
  } catch (cause) {
    throw new BadCertificateRequestError('the public key cannot be read', { cause });
  }
  throw new BadCertificateRequestError('the public key does not use the curve prime256v1');
}
