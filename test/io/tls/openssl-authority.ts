/** Creates CAs and certificates with the `openssl` program, as an operator's own PKI would issue them. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { programPath } from '../../peers/peer.ts';

export interface Issued {
  readonly certFile: string;
  readonly keyFile: string;
}

export interface IssueOptions {
  /** The issuer. If it is omitted, the certificate is self-signed. */
  readonly by?: Issued;
  readonly extensions?: readonly string[];
  readonly subject?: string;
  /** The argument for `-newkey`. The default is an elliptic curve key. */
  readonly key?: string;
}

export const OPENSSL: string = programPath('openssl') ?? 'openssl';
export const CA: readonly string[] = ['basicConstraints=critical,CA:TRUE', 'keyUsage=critical,keyCertSign'];

export function leafFor(usages: string): readonly string[] {
  return ['basicConstraints=CA:FALSE', `extendedKeyUsage=${usages}`, 'subjectAltName=IP:127.0.0.1,DNS:localhost'];
}

/** Writes `NAME.crt` and `NAME.key` to `directory`. By default, it issues a node certificate. */
export function issue(directory: string, name: string, options: IssueOptions = {}): Issued {
  const { by, extensions = leafFor('serverAuth,clientAuth'), subject = `/CN=${name}`, key } = options;
  const issued = { certFile: join(directory, `${name}.crt`), keyFile: join(directory, `${name}.key`) };
  const newKey = key === undefined ? ['ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1'] : [key];
  const words = ['req', '-x509', '-config', '/dev/null', '-days', '30', '-nodes', '-subj', subject];
  words.push('-newkey', ...newKey, '-keyout', issued.keyFile, '-out', issued.certFile);
  if (by !== undefined) words.push('-CA', by.certFile, '-CAkey', by.keyFile);
  execFileSync(OPENSSL, [...words, ...extensions.flatMap((one) => ['-addext', one])], { stdio: 'pipe' });
  return issued;
}

/** Signs a certificate again with the same subject, key and extensions, for a period in Unix milliseconds. */
export function reissue({ certFile, keyFile }: Issued, by: Issued, from: number, to: number): void {
  const openssl = (...words: string[]): unknown => execFileSync(OPENSSL, words, { stdio: 'pipe' });
  const time = (ms: number): string => new Date(ms).toISOString().replace(/[-:T]|\.\d+/g, '');
  const settings = [`database=${certFile}.db`, `serial=${certFile}.serial`, 'policy=names', 'copy_extensions=copy'];
  writeFileSync(`${certFile}.db`, '');
  writeFileSync(`${certFile}.cnf`, ['[own]', ...settings, '[names]', 'commonName=supplied'].join('\n'));
  openssl(
    'x509',
    '-x509toreq',
    '-copy_extensions',
    'copy',
    '-in',
    certFile,
    '-key',
    keyFile,
    '-out',
    `${certFile}.csr`,
  );
  openssl(
    ...['ca', '-batch', '-notext', '-rand_serial', '-md', 'sha256', '-config', `${certFile}.cnf`, '-name', 'own'],
    ...['-cert', by.certFile, '-keyfile', by.keyFile, '-startdate', time(from), '-enddate', time(to)],
    ...['-in', `${certFile}.csr`, '-out', certFile, '-outdir', join(certFile, '..')],
  );
}
