/**
 * The credentials of a person for secured clusters: one file for each cluster in `~/.config/funkctl`, where `funkctl` finds them by itself. A node that
 * secures a cluster writes the first.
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
  /** Management addresses of nodes, `host:port`; the first is tried first. */
  readonly endpoints: readonly string[];
}

export interface StoredCredential extends Credential {
  readonly path: string;
}

/** The file holds no credential, or cannot be read or written. The message names it. */
export class CredentialFileError extends FunkError {
  readonly code = 'FUNK_CREDENTIAL_FILE';
}

const BYTES_MAX: number = 256 * 1024;

/** `$XDG_CONFIG_HOME/funkctl`, else `~/.config/funkctl`. */
export function credentialsFolder(environment: NodeJS.ProcessEnv = process.env): string {
  return join(configDirectory(environment), 'funkctl');
}

/**
 * Writes the credential into `folder`, and returns the path of the file. It takes the place of an older one for the same cluster; that of another user is
 * kept at {@link keptPath}. One for another cluster of the same name stays.
 */
export function storeCredential(credential: Credential, folder: string = credentialsFolder()): string {
  const { clusterName, domain, user } = credential;
  const held = readCredentials(folder).credentials.find((one) => domain !== undefined && one.domain === domain);
  if (held !== undefined && held.user !== user) writeCredential(held, keptPath(held));
  const name = encodeURIComponent(clusterName);
  const plain = join(folder, `${name}.json`);
  const path = held?.path ?? (existsSync(plain) ? join(folder, `${name}-${domain ?? 'own'}.json`) : plain);
  writeCredential(credential, path);
  return path;
}

/** Nobody looks for credentials there. To use it again, give it the name that it had. */
export function keptPath({ path, user }: StoredCredential): string {
  return `${path}.${encodeURIComponent(user)}`;
}

/** The file is complete at any time, and nobody else can read it. */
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

/** Throws {@link CredentialFileError}. */
export function readCredential(path: string): StoredCredential {
  checkCall({ path: text }, path);
  const content = readUserFile(path, { bytesMax: BYTES_MAX });
  if (typeof content !== 'string') throw new CredentialFileError(`${path} ${content.problem}`);
  const found = credentialIn(content);
  if (found === undefined) throw new CredentialFileError(`${path} does not contain a funkctl credential`);
  return { ...found, path };
}

/** Those in `folder`, by file name. `damaged`: a message for each file that holds none. */
export function readCredentials(folder: string = credentialsFolder()): {
  readonly credentials: readonly StoredCredential[];
  readonly damaged: readonly string[];
} {
  const credentials: StoredCredential[] = [];
  const damaged: string[] = [];
  for (const name of filesIn(folder)) {
    try {
      credentials.push(readCredential(join(folder, name)));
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

function filesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder)
      .filter((name) => name.endsWith('.json'))
      .sort();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw new CredentialFileError(`${folder} cannot be read: ${messageWithoutPath(error)}`, { cause: error });
  }
}

function credentialIn(content: string): Credential | undefined {
  let found: unknown;
  try {
    found = JSON.parse(content);
  } catch {
    return undefined;
  }
  if (typeof found !== 'object' || found === null) return undefined;
  const fields = found as Readonly<Record<string, unknown>>;
  const { clusterName, user, domain, endpoints, certificate, key, authorities } = fields;
  if (!isText(clusterName) || !isText(user) || !isText(certificate) || !isText(key)) return undefined;
  if (!areTexts(endpoints) || !areTexts(authorities) || !(domain === undefined || isText(domain))) return undefined;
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

function isText(value: unknown): value is string {
  return typeof value === 'string';
}

function areTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every(isText);
}
