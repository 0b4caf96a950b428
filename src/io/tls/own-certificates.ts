/** Certificates by an authority of the user's own, in files that another program renews, such as cert-manager: changes are used for new connections. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { unwatchFile, watchFile } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { FunkError } from '../../base/errors.ts';
import { readUserText } from '../../base/user-text.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { CurrentIdentity } from './current-identity.ts';
import type { TlsMaterial } from './tls-identity.ts';

const LOOK_EVERY_MS = 5_000;
/** Certificate and key are written one after the other. */
const CALM_MS = 300;
/** serverAuth and clientAuth: a node shows its certificate on both sides of a connection. */
const USES_OF_NODE: readonly string[] = ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2'];
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?/g;

export interface OwnCertificateFiles {
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
}

/** A file cannot be read, or does not fit the others. The message names it. */
export class OwnCertificateError extends FunkError {
  readonly code = 'FUNK_OWN_CERTIFICATE';
}

export interface OwnCertificatesOptions {
  readonly logger: Logger;
  /** Milliseconds since 1970. */
  readonly now: () => number;
  /** 5 s unless given. */
  readonly lookEveryMs?: number;
}

export class OwnCertificates implements Disposable {
  readonly identity: CurrentIdentity;
  readonly #files: OwnCertificateFiles;
  readonly #options: OwnCertificatesOptions;
  #calm: NodeJS.Timeout | undefined;
  readonly #onTouched = (): void => {
    clearTimeout(this.#calm);
    this.#calm = setTimeout(() => void this.readAgain(), CALM_MS).unref();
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

  /** Rejects with {@link OwnCertificateError}. */
  static async open(files: OwnCertificateFiles, options: OwnCertificatesOptions): Promise<OwnCertificates> {
    return new OwnCertificates(files, await load(files, options.now()), options);
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#calm);
    for (const path of Object.values(this.#files)) unwatchFile(path, this.#onTouched);
  }

  /** At once; else changes are noticed within seconds. Resolves with why the files are not used; undefined if they are. */
  async readAgain(): Promise<string | undefined> {
    const { logger, now } = this.#options;
    try {
      const material = await load(this.#files, now());
      const { certificate, key, authorities } = this.identity.material;
      const isSame = material.certificate === certificate && material.key === key;
      if (isSame && material.authorities.join() === authorities.join()) return undefined;
      // Where others would refuse the present one, too, this node does not know what they believe.
      const problem = whyRefused(material, this.#files);
      if (problem !== undefined && whyRefused(this.identity.material, this.#files) === undefined)
        throw new OwnCertificateError(problem);
      this.identity.replace(material);
      const { validTo } = new X509Certificate(material.certificate);
      logger.log('info', 'security', { text: `the changed certificate is used for new connections, until ${validTo}` });
      return undefined;
    } catch (error) {
      // The key may be newer than its certificate, which will follow.
      const reason = error instanceof Error ? error.message : String(error);
      logger.log('warn', 'security', {
        text: `the changed certificates are not used, and the former ones stay: ${reason}`,
      });
      return reason;
    }
  }
}

async function load({ caFile, certFile, keyFile }: OwnCertificateFiles, now: number): Promise<TlsMaterial> {
  const [authority, certificate, key] = await Promise.all([textOf(caFile), textOf(certFile), textOf(keyFile)]);
  const authorities = authority.match(CERTIFICATE);
  if (authorities === null) throw new OwnCertificateError(`${caFile} holds no certificate in PEM`);
  const own = certificateIn(certificate, certFile);
  if (!fits(own, key, keyFile)) throw new OwnCertificateError(`the key in ${keyFile} is not that of ${certFile}`);
  if (now > Date.parse(own.validTo))
    throw new OwnCertificateError(`the certificate in ${certFile} has ended on ${own.validTo}: renew it`);
  return { certificate, key, authorities, domain: undefined };
}

/** Why nodes with the same authorities would refuse this certificate, which cuts its node off; undefined if they would not. */
function whyRefused(material: TlsMaterial, { caFile, certFile }: OwnCertificateFiles): string | undefined {
  // `--tls`: only management shows it, and no authority is named.
  if (caFile === certFile) return undefined;
  const own = certificateIn(material.certificate, certFile);
  const authorities = material.authorities.map((text) => certificateIn(text, caFile));
  const shown = (material.certificate.match(CERTIFICATE) ?? []).map((text) => certificateIn(text, certFile));
  // The loop also visits what it adds.
  const chain = new Set([own]);
  for (const link of chain)
    for (const issuer of [...shown, ...authorities])
      if (link.fingerprint256 === issuer.fingerprint256 || (link.checkIssued(issuer) && link.verify(issuer.publicKey)))
        chain.add(issuer);
  if (!authorities.some((authority) => chain.has(authority)))
    return `the certificate in ${certFile} is not by an authority in ${caFile}, or one between them is missing`;
  // Without the extension it may be used for everything.
  const uses: readonly string[] = own.keyUsage ?? USES_OF_NODE;
  if (USES_OF_NODE.every((use) => uses.includes(use))) return undefined;
  return `the certificate in ${certFile} is not for servers and clients: a node needs serverAuth and clientAuth`;
}

function certificateIn(text: string, path: string): X509Certificate {
  try {
    return new X509Certificate(text);
  } catch (cause) {
    throw new OwnCertificateError(`${path} holds no certificate in PEM`, { cause });
  }
}

function fits(certificate: X509Certificate, key: string, path: string): boolean {
  try {
    return certificate.checkPrivateKey(createPrivateKey(key));
  } catch (cause) {
    throw new OwnCertificateError(`${path} holds no private key in PEM without a password`, { cause });
  }
}

async function textOf(path: string): Promise<string> {
  const bytes = await readFile(path).catch((cause: unknown) => {
    const reason = cause instanceof Error ? cause.message.replace(/, \w+ '.*'$/, '') : String(cause);
    throw new OwnCertificateError(`${path} cannot be read: ${reason}`, { cause });
  });
  const text = readUserText(bytes);
  if (typeof text === 'string') return text;
  throw new OwnCertificateError(`${path} ${text.problem}`);
}
