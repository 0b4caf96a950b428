/**
 * Stores a node's identity in the `tls/` subdirectory of its data directory, which only the node's user can read:
 *
 * ```
 * node.pem            the node's certificate, the CA certificate, and the node's key
 * authorities.pem     all trusted CA certificates; other programs can also use this file
 * authority.pem       the CA certificate and key for issuing certificates (voters only)
 * next-authority.pem  the certificate and key of the CA that will replace it
 * gossip-keys.json    the gossip keys in Serf's format; key changes are saved here
 * UNFINISHED          present if the node has secured its cluster, but authentication is not enforced yet
 * ```
 *
 * A node with a secret has only the first two.
 */
import { X509Certificate } from 'node:crypto';
import { chmodSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { encodeBase64 } from '../../base/base64.ts';
import { FunkError } from '../../base/errors.ts';
import { type Identity, parseIdentityUri } from '../../model/security/identity.ts';
import { messageWithoutPath } from '../platform/system-error.ts';
import {
  makeDirectoryDurablySync,
  removeDurablySync,
  syncDirectorySync,
  writeDurablySync,
} from '../storage/durable-files.ts';
import type { CertificateAuthority } from './certificate-authority.ts';
import type { TlsMaterial } from './tls-identity.ts';
import { isAccessibleToOthers, isSharedWithPodGroup, renameSync } from '../platform/files.ts';

const DIRECTORY = 'tls';
const NODE = 'node.pem';
const TRUSTED_CAS_FILE = 'authorities.pem';
const CA_FILE = 'authority.pem';
const NEXT_CA_FILE = 'next-authority.pem';
const GOSSIP_KEYS = 'gossip-keys.json';
const UNFINISHED = 'UNFINISHED';
const FILE_MODE = 0o600;
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?/g;
const KEY = /-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]+-----END [A-Z ]*PRIVATE KEY-----\n?/;

export interface StoredIdentity {
  readonly identity: Identity;
  readonly material: TlsMaterial;
  /** The signing CA. Only voters have it. */
  readonly authority: CertificateAuthority | undefined;
  /** The CA that will replace `authority`. */
  readonly nextAuthority?: CertificateAuthority | undefined;
}

/** An identity file is missing or damaged, or cannot be read or written. The message names the file. */
export class IdentityFolderError extends FunkError {
  readonly code = 'FUNK_IDENTITY_FOLDER';
  readonly exitCode = 78;
}

export class IdentityDirectory {
  readonly path: string;

  constructor(dataDir: string) {
    this.path = join(dataDir, DIRECTORY);
  }

  /** The path to use for the `keyring-file` option. */
  get gossipKeysFile(): string {
    return join(this.path, GOSSIP_KEYS);
  }

  /**
   * Reads the stored identity. Returns undefined if the node does not have one yet.
   * @throws {IdentityFolderError}
   */
  read(): StoredIdentity | undefined {
    this.#completeCreation();
    if (!existsSync(this.path)) return undefined;
    const node = this.#text(NODE);
    const key = KEY.exec(node)?.[0];
    const certificate = node.match(CERTIFICATE)?.join('') ?? '';
    const identity = parseCertificateIdentity(certificate);
    if (key === undefined || identity === undefined) throw this.#damaged(NODE);
    const authorities = this.#text(TRUSTED_CAS_FILE).match(CERTIFICATE);
    if (authorities === null) throw this.#damaged(TRUSTED_CAS_FILE);
    const { domain } = identity;
    const authority = this.#readCa(CA_FILE);
    const nextAuthority = this.#readCa(NEXT_CA_FILE);
    return { identity, material: { certificate, key, authorities, domain }, authority, nextAuthority };
  }

  /** The certificate's trust domain, if it can be read. Unlike {@link read}, it is safe beside the directory's node. */
  get storedDomain(): string | undefined {
    try {
      return parseCertificateIdentity(this.#text(NODE))?.domain;
    } catch {
      return undefined;
    }
  }

  /** Whether the node has secured its cluster, but authentication is not enforced yet. */
  get isUnfinished(): boolean {
    return existsSync(join(this.path, UNFINISHED));
  }

  finish(): void {
    removeDurablySync(join(this.path, UNFINISHED));
  }

  /**
   * Writes all files atomically, replacing any existing ones. A node that is securing its cluster sets `isUnfinished`.
   * @throws {IdentityFolderError}
   */
  create(
    { material, authority }: Omit<StoredIdentity, 'identity'>,
    gossipKeys: readonly Uint8Array[],
    { isUnfinished = false }: { readonly isUnfinished?: boolean } = {},
  ): void {
    const draft = this.#draft;
    try {
      removeDurablySync(draft);
      makeDirectoryDurablySync(draft);
      const write = (name: string, text: string): void => writeDurablySync(join(draft, name), text);
      write(TRUSTED_CAS_FILE, material.authorities.join(''));
      if (authority !== undefined) write(CA_FILE, serializeCa(authority));
      if (gossipKeys.length > 0) write(GOSSIP_KEYS, keyringText(gossipKeys));
      if (isUnfinished) write(UNFINISHED, '');
      // Write this file last, so that its presence proves that the temporary directory is complete.
      write(NODE, material.certificate + material.key);
      // If `tls` is missing, `tls.old` may be the operator's own copy, which must be kept.
      const former = existsSync(this.path) ? `${this.path}.old` : undefined;
      if (former !== undefined) {
        rmSync(former, { recursive: true, force: true });
        renameSync(this.path, former);
      }
      renameSync(draft, this.path);
      syncDirectorySync(dirname(this.path));
      if (former !== undefined) removeDurablySync(former);
    } catch (error) {
      throw new IdentityFolderError(`${this.path} cannot be written: ${messageWithoutPath(error)}`, { cause: error });
    }
  }

  /**
   * Saves a renewed certificate and its key.
   * @throws {IdentityFolderError}
   */
  renew({ certificate, key }: TlsMaterial): void {
    this.#replace(NODE, certificate + key);
  }

  /**
   * Replaces the trusted CA certificates.
   * @throws {IdentityFolderError}
   */
  saveTrustedCas(authorities: readonly string[]): void {
    this.#replace(TRUSTED_CAS_FILE, authorities.join(''));
  }

  /**
   * Saves the gossip keys. The primary key must be first.
   * @throws {IdentityFolderError}
   */
  saveGossipKeys(keys: readonly Uint8Array[]): void {
    this.#replace(GOSSIP_KEYS, keyringText(keys));
  }

  /**
   * Saves the CA that this voter uses to sign certificates.
   * @throws {IdentityFolderError}
   */
  saveCa(authority: CertificateAuthority): void {
    this.#replace(CA_FILE, serializeCa(authority));
    removeDurablySync(join(this.path, NEXT_CA_FILE));
  }

  /**
   * Saves the CA that will replace the signing CA.
   * @throws {IdentityFolderError}
   */
  saveNextCa(authority: CertificateAuthority): void {
    this.#replace(NEXT_CA_FILE, serializeCa(authority));
  }

  /**
   * Revokes other users' access to the files that contain secrets. Returns a warning for each file that was accessible
   * to them, unless Kubernetes has made it so.
   */
  restrictPermissions(): string[] {
    return [NODE, CA_FILE, NEXT_CA_FILE, GOSSIP_KEYS].flatMap((name) => {
      const path = join(this.path, name);
      if (!existsSync(path) || !isAccessibleToOthers(path)) return [];
      const isExpected = isSharedWithPodGroup(path);
      const was = `${path} contains secrets, and other users of this machine could read or write it`;
      try {
        chmodSync(path, FILE_MODE);
        if (isExpected) return [];
        return [`${was}; its mode was reset to 0600. If someone may have read it, replace the cluster's certificates`];
      } catch (error) {
        return isExpected ? [] : [`${was}, and its mode cannot be changed: ${messageWithoutPath(error)}`];
      }
    });
  }

  get #draft(): string {
    return `${this.path}.tmp`;
  }

  /**
   * Completes an interrupted {@link create}. After a crash between its two renames, only the temporary directory
   * exists, and the node would otherwise start unsecured.
   */
  #completeCreation(): void {
    if (existsSync(this.path) || !existsSync(join(this.#draft, NODE))) return;
    try {
      renameSync(this.#draft, this.path);
      syncDirectorySync(dirname(this.path));
    } catch (error) {
      throw new IdentityFolderError(`${this.path} cannot be written: ${messageWithoutPath(error)}`, { cause: error });
    }
  }

  #readCa(name: string): CertificateAuthority | undefined {
    if (!existsSync(join(this.path, name))) return undefined;
    const authority = parseCa(this.#text(name));
    if (authority === undefined) throw this.#damaged(name);
    return authority;
  }

  /** Replaces a file atomically. */
  #replace(name: string, text: string): void {
    const path = join(this.path, name);
    try {
      writeDurablySync(path, text);
    } catch (error) {
      throw new IdentityFolderError(`${path} cannot be written: ${messageWithoutPath(error)}`, { cause: error });
    }
  }

  #text(name: string): string {
    const path = join(this.path, name);
    try {
      return readFileSync(path, 'utf8');
    } catch (error) {
      throw new IdentityFolderError(`${path} cannot be read: ${messageWithoutPath(error)}${this.#advice}`, {
        cause: error,
      });
    }
  }

  #damaged(name: string): IdentityFolderError {
    return new IdentityFolderError(`${join(this.path, name)} is damaged${this.#advice}`);
  }

  get #advice(): string {
    return `; restore it, or move ${this.path} away and start the node with --token to join as a new node`;
  }
}

/** Serializes a CA for storage, and for sending it to another voter. */
export function serializeCa({ certificate, bridge = '', key }: CertificateAuthority): string {
  return bridge + certificate + key;
}

/** Parses a serialized CA. Returns undefined if the text does not contain one. */
export function parseCa(text: string): CertificateAuthority | undefined {
  const certificates = certificatesIn(text);
  const key = KEY.exec(text)?.[0];
  const certificate = certificates.at(-1);
  if (certificate === undefined || key === undefined) return undefined;
  const bridge = certificates.slice(0, -1).join('');
  return { certificate, key, ...(bridge !== '' && { bridge }) };
}

/** Extracts the individual PEM certificates from a string. */
export function certificatesIn(text: string): readonly string[] {
  return text.match(CERTIFICATE) ?? [];
}

/** Returns the identity in a PEM certificate, or undefined if it is not a cluster certificate. */
export function parseCertificateIdentity(certificate: string): Identity | undefined {
  try {
    const [, uri = ''] = /URI:([^,]+)/.exec(new X509Certificate(certificate).subjectAltName ?? '') ?? [];
    return parseIdentityUri(uri);
  } catch {
    return undefined;
  }
}

function keyringText(keys: readonly Uint8Array[]): string {
  return `${JSON.stringify(keys.map(encodeBase64), null, 2)}\n`;
}
