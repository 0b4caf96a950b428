/** Certificates by an authority of the user's own, in files that another program renews, such as cert-manager: changes are used for new connections. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { unwatchFile, watchFile } from 'node:fs';
import { createSecureContext } from 'node:tls';
import type { Logger } from '../../model/ports/logger.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { certificateProblem } from './certificate-problems.ts';
import { CurrentIdentity } from './current-identity.ts';
import { OwnCertificateError, type PemReading, readCertificates, readPem } from './pem-files.ts';
import type { TlsMaterial } from './tls-identity.ts';

export { OwnCertificateError };

const LOOK_EVERY_MS = 5_000;
/** Certificate and key are written one after the other. */
const CALM_MS = 300;

export interface OwnCertificateFiles {
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
}

export interface OwnCertificatesOptions {
  readonly logger: Logger;
  /** Milliseconds since 1970. */
  readonly now: () => number;
  /** 5 s unless given. */
  readonly lookEveryMs?: number;
  /** Called when the watched files have changed and are refused. */
  readonly onReloadFailed?: (() => void) | undefined;
}

export class OwnCertificates implements Disposable {
  readonly identity: CurrentIdentity;
  readonly #files: OwnCertificateFiles;
  readonly #options: OwnCertificatesOptions;
  #calm: NodeJS.Timeout | undefined;
  #reading: Promise<string | undefined> = Promise.resolve(undefined);
  readonly #onTouched = (): void => {
    clearTimeout(this.#calm);
    this.#calm = setTimeout(() => void this.#onChanged(), CALM_MS).unref();
  };

  private constructor(files: OwnCertificateFiles, material: TlsMaterial, options: OwnCertificatesOptions) {
    this.#files = files;
    this.#options = options;
    this.identity = new CurrentIdentity(material);
    const interval = options.lookEveryMs ?? LOOK_EVERY_MS;
    for (const path of Object.values(files)) watchFile(path, { interval, persistent: false }, this.#onTouched);
    // A watch does not see what has changed between the reading of the files and its first look.
    this.#onTouched();
  }

  /** Rejects with {@link OwnCertificateError}. A certificate that other nodes would reject is only logged: a single node can serve with it. */
  static async open(files: OwnCertificateFiles, options: OwnCertificatesOptions): Promise<OwnCertificates> {
    const material = load(files, options.now(), { isReload: false });
    const problem = await whyRefused(material, files, options.now());
    if (problem !== undefined)
      options.logger.log('error', 'security', { text: `other nodes will reject this node, because ${problem}` });
    return new OwnCertificates(files, material, options);
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#calm);
    for (const path of Object.values(this.#files)) unwatchFile(path, this.#onTouched);
  }

  /** At once; else changes are noticed within seconds. Resolves with why the files are not used; undefined if they are. */
  readAgain(): Promise<string | undefined> {
    // One at a time, so that older files cannot replace newer ones.
    this.#reading = this.#reading.then(() => this.#read());
    return this.#reading;
  }

  async #onChanged(): Promise<void> {
    if ((await this.readAgain()) !== undefined) this.#options.onReloadFailed?.();
  }

  async #read(): Promise<string | undefined> {
    const { logger, now } = this.#options;
    try {
      const material = load(this.#files, now(), { isReload: true });
      const { certificate, key, authorities } = this.identity.material;
      const isSame = material.certificate === certificate && material.key === key;
      if (isSame && material.authorities.join() === authorities.join()) return undefined;
      const { validFrom, validTo } = new X509Certificate(material.certificate);
      // The files will not change again when a certificate from a CA whose clock is ahead becomes valid.
      if (now() < Date.parse(validFrom)) this.#retryLater();
      // If the present certificate fails the check, too, the other nodes may trust more than this one knows.
      const problem = await whyRefused(material, this.#files, now());
      if (problem !== undefined && (await whyRefused(this.identity.material, this.#files, now())) === undefined)
        throw new OwnCertificateError(problem);
      this.identity.replace(material);
      logger.log('info', 'security', {
        text: `reloaded the certificate for new connections; it is valid until ${validTo}`,
      });
      if (problem !== undefined)
        logger.log('error', 'security', { text: `other nodes will reject this node, because ${problem}` });
      return undefined;
    } catch (error) {
      // The key may be newer than its certificate, which will follow.
      const reason = errorMessage(error);
      logger.log('warn', 'security', {
        text: `failed to reload the certificates, so the previous ones remain in use: ${reason}`,
      });
      return reason;
    }
  }

  #retryLater(): void {
    clearTimeout(this.#calm);
    this.#calm = setTimeout(this.#onTouched, this.#options.lookEveryMs ?? LOOK_EVERY_MS).unref();
  }
}

function load({ caFile, certFile, keyFile }: OwnCertificateFiles, now: number, reading: PemReading): TlsMaterial {
  const authorities = readCertificates(caFile, reading);
  // A pipe can be read only once.
  const certificate = (certFile === caFile ? authorities : readCertificates(certFile, reading)).join('');
  const key = readPem(keyFile, reading);
  const own = new X509Certificate(certificate);
  if (!fits(own, key, keyFile))
    throw new OwnCertificateError(`the key in ${keyFile} does not match the certificate in ${certFile}`);
  if (now > Date.parse(own.validTo))
    throw new OwnCertificateError(`the certificate in ${certFile} expired on ${own.validTo}: renew it`);
  try {
    // OpenSSL refuses weak keys and digests only here.
    createSecureContext({ cert: certificate, key });
  } catch (cause) {
    const reason = errorMessage(cause);
    throw new OwnCertificateError(`TLS cannot use the certificate in ${certFile} (${reason}): issue a new one`, {
      cause,
    });
  }
  return { certificate, key, authorities, domain: undefined };
}

async function whyRefused(material: TlsMaterial, files: OwnCertificateFiles, now: number): Promise<string | undefined> {
  // With `--tls`, only the management port presents it, and no CA is named.
  return files.caFile === files.certFile ? undefined : await certificateProblem(material, files, now);
}

function fits(certificate: X509Certificate, key: string, path: string): boolean {
  try {
    return certificate.checkPrivateKey(createPrivateKey(key));
  } catch (cause) {
    throw new OwnCertificateError(`${path} does not contain an unencrypted PEM private key`, { cause });
  }
}
