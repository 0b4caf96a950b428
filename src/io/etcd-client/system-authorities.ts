/** Loads this machine's CA certificates. By default, Node.js uses only its own bundled list. */
import * as tls from 'node:tls';
import { readPem } from '../tls/pem-files.ts';
import { PEM_BYTES_MAX, readUserFile } from '../user-file.ts';

/** The CA bundle paths for Debian and Alpine, Red Hat, SUSE, and BSD and macOS, in that order. */
const BUNDLES: readonly string[] = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
];

/** An API that is available in Node.js 22.15 and later. It also reads the macOS and Windows certificate stores. */
interface WithSystemStore {
  readonly getCACertificates?: (type: 'system') => readonly string[];
}

/**
 * Returns the CA certificates in PEM format. They include the system's certificates (or those in `SSL_CERT_FILE`),
 * those bundled with Node.js, and those in `NODE_EXTRA_CA_CERTS`.
 */
export async function systemAuthorities(env: Readonly<NodeJS.ProcessEnv> = process.env): Promise<Buffer> {
  const named = env['SSL_CERT_FILE'];
  const bundle = named === undefined ? readFirstAvailable(BUNDLES) : readPem(named, { isReload: false });
  const extra = env['NODE_EXTRA_CA_CERTS'];
  const system = bundle === undefined ? ((tls as WithSystemStore).getCACertificates?.('system') ?? []) : [bundle];
  const added = extra === undefined ? [] : [readFirstAvailable([extra])];
  const all = [...system, ...tls.rootCertificates, ...added];
  return Buffer.from(all.filter((one) => one !== undefined).join('\n'));
}

function readFirstAvailable(paths: readonly string[]): string | undefined {
  for (const path of paths) {
    const text = readUserFile(path, { bytesMax: PEM_BYTES_MAX });
    if (typeof text === 'string') return text;
  }
  return undefined;
}
