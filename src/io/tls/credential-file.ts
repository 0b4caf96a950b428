/**
 * Stores a user's credentials for secured clusters, with one file per cluster in `~/.config/funkctl`, where `funkctl`
 * finds them automatically. The node that secures a cluster writes the first credential.
 */
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { checkCall, text } from '../../base/arguments.ts';
import { FunkError } from '../../base/errors.ts';
import { messageWithoutPath } from '../platform/system-error.ts';
import { makeDirectoryDurablySync, syncDirectorySync, writeDurablySync } from '../storage/durable-files.ts';
import { readUserFile } from '../user-file.ts';
import type { TlsMaterial } from './tls-identity.ts';
import { configDirectory } from '../platform/user.ts';

export interface Credential extends TlsMaterial {
  readonly clusterName: string;
  readonly user: string;
  /** The nodes' management addresses, as `host:port`. They are tried in order. */
  readonly endpoints: readonly string[];
}

export interface StoredCredential extends Credential {
  readonly path: string;
}

/** The file does not contain a credential, or cannot be read or written. The message names the file. */
export class CredentialFileError extends FunkError {
  readonly code = 'FUNK_CREDENTIAL_FILE';
}

const BYTES_MAX: number = 256 * 1024;

/** Returns `$XDG_CONFIG_HOME/funkctl`, or `~/.config/funkctl` if that variable is not set. */
export function credentialsDirectory(environment: NodeJS.ProcessEnv = process.env): string {
  return join(configDirectory(environment), 'funkctl');
}

/**
 * Writes the credential to `directory` and returns the file's path. It replaces an existing credential for the same
 * cluster. If that credential belongs to another user, it is preserved at {@link keptPath}. A credential for a
 * different cluster with the same name is left in place.
 */
export function storeCredential(credential: Credential, directory: string = credentialsDirectory()): string {
  const { clusterName, domain, user } = credential;
  const held = readCredentials(directory).credentials.find((one) => domain !== undefined && one.domain === domain);
  if (held !== undefined && held.user !== user) writeCredential(held, keptPath(held));
  const name = encodeURIComponent(clusterName);
  const plain = join(directory, `${name}.json`);
  const path = held?.path ?? (existsSync(plain) ? join(directory, `${name}-${domain ?? 'own'}.json`) : plain);
  writeCredential(credential, path);
  return path;
}

/**
 * Stores the first credential of a new cluster. If an earlier cluster had the same name and address, the new one has
 * replaced it and takes over its file name, which programs refer to. The earlier credential is kept under another name.
 */
export function storeFirstCredential(credential: Credential, directory: string = credentialsDirectory()): string {
  const name = encodeURIComponent(credential.clusterName);
  const earlier = readCredentials(directory).credentials.find(({ path }) => path === join(directory, `${name}.json`));
  const isReplaced = earlier?.endpoints.some((endpoint) => credential.endpoints.includes(endpoint)) === true;
  if (isReplaced && earlier.domain !== undefined && earlier.domain !== credential.domain) {
    writeCredential(earlier, join(directory, `${name}-${encodeURIComponent(earlier.domain)}.json`));
    deleteCredential(earlier);
  }
  return storeCredential(credential, directory);
}

/**
 * Returns the path where a replaced credential is preserved. Files at this path are never loaded automatically. To use
 * one again, restore its original name.
 */
export function keptPath({ path, user }: StoredCredential): string {
  return `${path}.${encodeURIComponent(user)}`;
}

/** Writes a credential file atomically. Only the current user can read it. */
export function writeCredential(credential: Credential, path: string): void {
  const { clusterName, user, domain, endpoints, certificate, key, authorities } = credential;
  const content = JSON.stringify({ clusterName, user, domain, endpoints, certificate, key, authorities }, null, 2);
  try {
    makeDirectoryDurablySync(dirname(path));
    writeDurablySync(path, `${content}\n`, { isShared: true });
  } catch (error) {
    throw new CredentialFileError(`${path} cannot be written: ${messageWithoutPath(error)}`, { cause: error });
  }
}

/** Reads a credential file. Throws {@link CredentialFileError}. */
export function readCredential(path: string): StoredCredential {
  checkCall({ path: text }, path);
  const content = readUserFile(path, { bytesMax: BYTES_MAX });
  if (typeof content !== 'string') throw new CredentialFileError(`${path} ${content.problem}`);
  const found = parseCredentialJson(content);
  if (found === undefined) throw new CredentialFileError(`${path} does not contain a funkctl credential`);
  return { ...found, path };
}

/**
 * Reads the credentials in `directory`, sorted by file name. `damaged` has one message for each file that does not
 * contain a valid credential.
 */
export function readCredentials(directory: string = credentialsDirectory()): {
  readonly credentials: readonly StoredCredential[];
  readonly damaged: readonly string[];
} {
  const credentials: StoredCredential[] = [];
  const damaged: string[] = [];
  for (const name of filesIn(directory)) {
    try {
      credentials.push(readCredential(join(directory, name)));
    } catch (error) {
      if (!(error instanceof CredentialFileError)) throw error;
      damaged.push(error.message);
    }
  }
  return { credentials, damaged };
}

export function deleteCredential({ path }: StoredCredential): void {
  try {
    rmSync(path);
    syncDirectorySync(dirname(path));
  } catch (error) {
    throw new CredentialFileError(`${path} cannot be deleted: ${messageWithoutPath(error)}`, { cause: error });
  }
}

function filesIn(directory: string): readonly string[] {
  try {
    return readdirSync(directory)
      .filter((name) => name.endsWith('.json'))
      .sort();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw new CredentialFileError(`${directory} cannot be read: ${messageWithoutPath(error)}`, { cause: error });
  }
}

function parseCredentialJson(content: string): Credential | undefined {
  let found: unknown;
  try {
    found = JSON.parse(content);
  } catch {
    return undefined;
  }
  if (typeof found !== 'object' || found === null) return undefined;
  const fields = found as Readonly<Record<string, unknown>>;
  const { clusterName, user, domain, endpoints, certificate, key, authorities } = fields;
  if (!isString(clusterName) || !isString(user) || !isString(certificate) || !isString(key)) return undefined;
  if (!isStringArray(endpoints) || !isStringArray(authorities)) return undefined;
  if (domain !== undefined && !isString(domain)) return undefined;
  return {
    clusterName,
    user,
    domain,
    endpoints,
    certificate,
    key,
    authorities,
  };
}

function isString(value: unknown): value is string {
  return typeof value === 'string';
}

function isStringArray(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every(isString);
}
