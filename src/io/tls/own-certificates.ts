/**
 * Loads certificates issued by the user's own CA from files that another program, such as cert-manager, renews. Changes
 * apply to new connections.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { unwatchFile, watchFile } from 'node:fs';
import { createSecureContext } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import type { Logger } from '../../model/ports/logger.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { certificateProblem } from './certificate-problems.ts';
import { CurrentIdentity } from './current-identity.ts';
import { OwnCertificateError, type PemReadOptions, readCertificates, readPem } from './pem-files.ts';
import type { PeerRules, TlsMaterial } from './tls-identity.ts';
import { isIssuedBy, listsNames } from './node-certificates.ts';

export { OwnCertificateError };

const POLL_INTERVAL_MS = 5_000;
/** The debounce delay after a change, because the certificate and the key are not written at the same time. */
const DEBOUNCE_MS = 300;

export interface OwnCertificateFiles {
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
  readonly peerTrustedCaFile?: string | undefined;
  readonly peerCertFile?: string | undefined;
  readonly peerKeyFile?: string | undefined;
}

export interface OwnCertificatesOptions {
  readonly logger: Logger;
  /** Returns the current time in Unix milliseconds. */
  readonly now: () => number;
  /** The names that nodes' certificates may have. Default: any. */
  readonly names?: Omit<PeerRules, 'issuers'>;
  /** The interval at which the files are polled. Default: 5 s. */
  readonly pollIntervalMs?: number;
  /** Called when the watched files have changed but are rejected. */
  readonly onReloadFailed?: (() => void) | undefined;
}

export class OwnCertificates implements Disposable {
  readonly identity: CurrentIdentity;
  readonly #files: OwnCertificateFiles;
  readonly #options: OwnCertificatesOptions;
  #debounceTimer: NodeJS.Timeout | undefined;
  #reading: Promise<string | undefined> = Promise.resolve(undefined);
  readonly #onTouched = (): void => {
    clearTimeout(this.#debounceTimer);
    this.#debounceTimer = setTimeout(() => void this.#onChanged(), DEBOUNCE_MS).unref();
  };

  private constructor(files: OwnCertificateFiles, material: TlsMaterial, options: OwnCertificatesOptions) {
    this.#files = files;
    this.#options = options;
    this.identity = new CurrentIdentity(material);
    const interval = options.pollIntervalMs ?? POLL_INTERVAL_MS;
    for (const path of pathsOf(files)) watchFile(path, { interval, persistent: false }, this.#onTouched);
    // The watcher misses changes that occur between reading the files and its first poll.
    this.#onTouched();
  }

  /**
   * Loads the certificates and starts watching the files. Rejects with {@link OwnCertificateError}. If other nodes
   * would reject the certificate, the problem is only logged, because a single node can still serve clients with it.
   */
  static async open(files: OwnCertificateFiles, options: OwnCertificatesOptions): Promise<OwnCertificates> {
    const material = load(files, options, { isReload: false });
    const problem = await findRejectionReason(material, files, options.now());
    if (problem !== undefined)
      options.logger.log('error', 'security', { text: `other nodes will reject this node, because ${problem}` });
    return new OwnCertificates(files, material, options);
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#debounceTimer);
    for (const path of pathsOf(this.#files)) unwatchFile(path, this.#onTouched);
  }

  /**
   * Reloads the files immediately, instead of waiting a few seconds for the watcher. Resolves with the reason why the
   * files were rejected, or with undefined if they are in use.
   */
  reloadFiles(): Promise<string | undefined> {
    // Reloads run one at a time, so that older files cannot replace newer ones.
    this.#reading = this.#reading.then(() => this.#read());
    return this.#reading;
  }

  async #onChanged(): Promise<void> {
    if ((await this.reloadFiles()) !== undefined) this.#options.onReloadFailed?.();
  }

  async #read(): Promise<string | undefined> {
    const { logger, now } = this.#options;
    try {
      const material = load(this.#files, this.#options, { isReload: true });
      if (isDeepStrictEqual(material, this.identity.material)) return undefined;
      const { validFrom, validTo } = new X509Certificate(material.certificate);
      // If the CA's clock is ahead, the certificate is not valid yet. Retry on a timer, because the files will not
      // change when it becomes valid.
      if (now() < Date.parse(validFrom)) this.#retryLater();
      // If the current certificate also fails the check, the other nodes may trust CAs that this node does not know
      // about.
      const problem = await findRejectionReason(material, this.#files, now());
      if (
        problem !== undefined &&
        (await findRejectionReason(this.identity.material, this.#files, now())) === undefined
      )
        throw new OwnCertificateError(problem);
      this.identity.replace(material);
      logger.log('info', 'security', {
        text: `reloaded the certificate for new connections; it is valid until ${validTo}`,
      });
      if (problem !== undefined)
        logger.log('error', 'security', { text: `other nodes will reject this node, because ${problem}` });
      return undefined;
    } catch (error) {
      // The key may have been updated before its certificate, in which case the next reload will succeed.
      const reason = errorMessage(error);
      logger.log('warn', 'security', {
        text: `failed to reload the certificates, so the previous ones remain in use: ${reason}`,
      });
      return reason;
    }
  }

  #retryLater(): void {
    clearTimeout(this.#debounceTimer);
    this.#debounceTimer = setTimeout(this.#onTouched, this.#options.pollIntervalMs ?? POLL_INTERVAL_MS).unref();
  }
}

function pathsOf(files: OwnCertificateFiles): ReadonlySet<string> {
  return new Set(Object.values(files).filter((path) => path !== undefined));
}

function load(
  files: OwnCertificateFiles,
  { now, names }: OwnCertificatesOptions,
  reading: PemReadOptions,
): TlsMaterial {
  const { caFile, certFile, keyFile } = files;
  const { peerTrustedCaFile = caFile, peerCertFile = certFile, peerKeyFile = keyFile } = files;
  // A pipe can be read only once.
  const contents = new Map<string, readonly string[]>();
  const read = (path: string): readonly string[] => {
    const certificates = contents.get(path) ?? readCertificates(path, reading);
    contents.set(path, certificates);
    return certificates;
  };
  const userCas = read(caFile);
  const peerCas = read(peerTrustedCaFile);
  const own = withKey(read(peerCertFile).join(''), { certFile: peerCertFile, keyFile: peerKeyFile }, now(), reading);
  const issuers = isDeepStrictEqual(userCas, peerCas) ? undefined : peerIssuers(userCas, peerCas, read(peerCertFile));
  const peerRules = { peerCertAllowedCn: [], peerCertAllowedHostname: [], ...names, ...(issuers && { issuers }) };
  return {
    ...own,
    authorities: [...new Set([...peerCas, ...userCas])],
    domain: undefined,
    ...((issuers !== undefined || listsNames(names)) && { peerRules }),
    ...(peerCertFile !== certFile && { forClients: withKey(read(certFile).join(''), files, now(), reading) }),
  };
}

/** Determines which CAs issue nodes' certificates, including the intermediate CAs in this node's own chain. */
function peerIssuers(
  userCas: readonly string[],
  peerCas: readonly string[],
  chain: readonly string[],
): PeerRules['issuers'] {
  const extended = (cas: readonly string[]): readonly string[] =>
    chain.slice(1).reduceRight((known, one) => (isIssuedBy(one, known) ? known.concat(one) : known), cas);
  const nodes = extended(peerCas);
  const users = extended(userCas);
  return { nodes, nodesOnly: nodes.filter((one) => !users.includes(one) && !isIssuedBy(one, users)) };
}

/** Reads a certificate's key, and checks that TLS can use the pair. */
function withKey(
  certificate: string,
  { certFile, keyFile }: Pick<OwnCertificateFiles, 'certFile' | 'keyFile'>,
  now: number,
  reading: PemReadOptions,
): Pick<TlsMaterial, 'certificate' | 'key'> {
  const key = readPem(keyFile, reading);
  const own = new X509Certificate(certificate);
  if (!matchesPrivateKey(own, key, keyFile))
    throw new OwnCertificateError(`the key in ${keyFile} does not match the certificate in ${certFile}`);
  if (now > Date.parse(own.validTo))
    throw new OwnCertificateError(
      `the certificate in ${certFile} expired on ${own.validTo}: renew it, unless this machine's clock is ahead`,
    );
  try {
    // OpenSSL rejects weak keys and digests only at this point.
    createSecureContext({ cert: certificate, key });
  } catch (cause) {
    const reason = errorMessage(cause);
    throw new OwnCertificateError(`TLS cannot use the certificate in ${certFile} (${reason}): issue a new one`, {
      cause,
    });
  }
  return { certificate, key };
}

async function findRejectionReason(
  material: TlsMaterial,
  files: OwnCertificateFiles,
  now: number,
): Promise<string | undefined> {
  // With `--tls`, only the management port presents the certificate, and no CA is specified.
  if (files.caFile === files.certFile) return undefined;
  const { peerTrustedCaFile: caFile = files.caFile, peerCertFile: certFile = files.certFile } = files;
  return await certificateProblem(material, { caFile, certFile }, now);
}

function matchesPrivateKey(certificate: X509Certificate, key: string, path: string): boolean {
  try {
    return certificate.checkPrivateKey(createPrivateKey(key));
  } catch (cause) {
    throw new OwnCertificateError(`${path} does not contain an unencrypted PEM private key`, { cause });
  }
}
