/**
 * Loads the certificates for connections to a standalone etcd. When the files change, they are reloaded and used for
 * new connections.
 */
import { X509Certificate } from 'node:crypto';
import { unwatchFile, watchFile } from 'node:fs';
import * as grpc from '@grpc/grpc-js';
import type { Logger } from '../../model/ports/logger.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { type PemReadOptions, readCertificates, readPem } from '../tls/pem-files.ts';
import { trustAnchors } from '../tls/trust-anchors.ts';
import * as tls from 'node:tls';
import { PEM_BYTES_MAX, readUserFile } from '../user-file.ts';

const POLL_INTERVAL_MS = 5_000;
/** The debounce delay after a change, because the certificate and the key are not written at the same time. */
const DEBOUNCE_MS = 300;

export interface EtcdCertificateFiles {
  /** The PEM file with the CA certificates used to verify the servers. Default: the system's CAs. */
  readonly caFile?: string | undefined;
  /** The PEM file with the client certificate. Default: none. */
  readonly certFile?: string | undefined;
  /** The PEM file with the private key for `certFile`. Default: none. */
  readonly keyFile?: string | undefined;
  /** Called when the files have changed but their new contents cannot be used. Default: none. */
  readonly onReloadFailed?: (() => void) | undefined;
}

interface Loaded {
  /** The combined content of all files, which is used to detect changes. */
  readonly content: string;
  readonly credentials: grpc.ChannelCredentials;
  readonly user: string | undefined;
}

export class EtcdCertificates {
  readonly #files: EtcdCertificateFiles;
  readonly #logger: Logger;
  #loaded: Loaded;
  #onChange: (credentials: grpc.ChannelCredentials) => void = () => undefined;
  #debounceTimer: NodeJS.Timeout | undefined;
  readonly #onTouched = (): void => {
    clearTimeout(this.#debounceTimer);
    this.#debounceTimer = setTimeout(() => void this.#reload(), DEBOUNCE_MS).unref();
  };

  /** Loads the certificates. Rejects if a file is unreadable or does not match the other files. */
  static async open(files: EtcdCertificateFiles, logger: Logger): Promise<EtcdCertificates> {
    return new EtcdCertificates(files, await load(files, { isReload: false }), logger);
  }

  private constructor(files: EtcdCertificateFiles, loaded: Loaded, logger: Logger) {
    this.#files = files;
    this.#loaded = loaded;
    this.#logger = logger;
    for (const path of this.#paths) watchFile(path, { interval: POLL_INTERVAL_MS, persistent: false }, this.#onTouched);
    // The watcher misses changes that occur between reading the files and its first poll.
    this.#onTouched();
  }

  get credentials(): grpc.ChannelCredentials {
    return this.#loaded.credentials;
  }

  /** The client certificate's common name, which etcd uses as the user name. */
  get user(): string | undefined {
    return this.#loaded.user;
  }

  set onChange(listener: (credentials: grpc.ChannelCredentials) => void) {
    this.#onChange = listener;
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#debounceTimer);
    for (const path of this.#paths) unwatchFile(path, this.#onTouched);
  }

  get #paths(): string[] {
    const { caFile, certFile, keyFile } = this.#files;
    return [caFile, certFile, keyFile].filter((path) => path !== undefined);
  }

  async #reload(): Promise<void> {
    try {
      const loaded = await load(this.#files, { isReload: true });
      if (loaded.content === this.#loaded.content) return;
      this.#loaded = loaded;
      this.#onChange(loaded.credentials);
      this.#logger.log('info', 'etcd', { text: 'reloaded the certificates for new connections' });
    } catch (error) {
      // The key may have been updated before its certificate. Keep the old pair until the certificate is updated too.
      this.#logger.log('warn', 'etcd', { text: `failed to reload the certificates: ${errorMessage(error)}` });
      this.#files.onReloadFailed?.();
    }
  }
}

async function load({ caFile, certFile, keyFile }: EtcdCertificateFiles, reading: PemReadOptions): Promise<Loaded> {
  const authorities =
    caFile === undefined ? await systemCas() : Buffer.from(trustAnchors(readCertificates(caFile, reading)).join(''));
  const certificate = certFile === undefined ? null : Buffer.from(readCertificates(certFile, reading).join(''));
  const key = keyFile === undefined ? null : Buffer.from(readPem(keyFile, reading));
  const subject = certificate === null ? '' : new X509Certificate(certificate).subject;
  try {
    return {
      content: [authorities, key, certificate].map(String).join(),
      credentials: grpc.credentials.createSsl(authorities, key, certificate),
      user: /^CN=(.*)$/m.exec(subject ?? '')?.[1],
    };
  } catch (cause) {
    const reason = errorMessage(cause);
    throw new Error(`TLS cannot use the certificate in ${certFile} with the key in ${keyFile}: ${reason}`, { cause });
  }
}

/** The CA bundle paths for Debian and Alpine, Red Hat, SUSE, and BSD and macOS, in that order. */
const BUNDLES: readonly string[] = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
];

/**
 * Loads this machine's CA certificates. By default, Node.js uses only its own bundled list. Returns the CA certificates
 * in PEM format. They include the system's certificates (or those in `SSL_CERT_FILE`), those bundled with Node.js, and
 * those in `NODE_EXTRA_CA_CERTS`.
 */
async function systemCas(env: Readonly<NodeJS.ProcessEnv> = process.env): Promise<Buffer> {
  const named = env['SSL_CERT_FILE'];
  const bundle = named === undefined ? readFirstAvailable(BUNDLES) : readPem(named, { isReload: false });
  const extra = env['NODE_EXTRA_CA_CERTS'];
  // This function reads the macOS and Windows stores. Deno 2.7 does not have it.
  const system = bundle === undefined ? (tls.getCACertificates?.('system') ?? []) : [bundle];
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
