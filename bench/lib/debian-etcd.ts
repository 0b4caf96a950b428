/**
 * Provides the one version of etcd that all benchmarks compare with. It is downloaded with apt from the Debian mirror
 * that the machine uses, and unpacked into the user's cache directory. Nothing is installed.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';

export const ETCD_VERSION = '3.5.16';
const SUITE = 'trixie';
const PACKAGES: readonly string[] = ['etcd-server', 'etcd-client'];
const KEYRING = '/usr/share/keyrings/debian-archive-keyring.gpg';
const STEP_TIMEOUT_MS = 300_000;
export const BENCH_CACHE: string = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'funknode-bench');

/** Puts `etcd` and `etcdctl` first on `PATH`. Call it before `inOwnNetwork`, because the first call downloads them. */
export function useDebianEtcd(): void {
  const root = join(BENCH_CACHE, `etcd-${ETCD_VERSION}`);
  if (!existsSync(root)) download(root);
  process.env['PATH'] = [join(root, 'usr/bin'), process.env['PATH']].join(delimiter);
}

function download(root: string): void {
  mkdirSync(BENCH_CACHE, { recursive: true });
  const work = mkdtempSync(join(BENCH_CACHE, 'download-'));
  const run = (program: string, ...args: string[]): string =>
    execFileSync(program, args, { cwd: work, encoding: 'utf8', stdio: 'pipe', timeout: STEP_TIMEOUT_MS });
  try {
    const mirror =
      process.env['DEBIAN_MIRROR'] ??
      run('apt-get', 'indextargets', '--format', '$(REPO_URI)', 'Label: Debian').split('\n')[0];
    if (!mirror) throw new Error('apt knows no Debian mirror: run `apt-get update`, or set DEBIAN_MIRROR');
    writeFileSync(join(work, 'sources.list'), `deb [signed-by=${KEYRING}] ${mirror} ${SUITE} main\n`);
    mkdirSync(join(work, 'lists/partial'), { recursive: true });
    const options = [
      `Dir::Etc::SourceList=${work}/sources.list`,
      'Dir::Etc::SourceParts=-',
      `Dir::State::Lists=${work}/lists`,
      'Dir::State::status=/dev/null',
      `Dir::Cache=${work}`,
      'Acquire::Languages=none',
    ].flatMap((option) => ['--option', option]);
    run('apt-get', ...options, 'update', '--error-on=any');
    run('apt-get', ...options, 'download', ...PACKAGES.map((name) => `${name}=${ETCD_VERSION}-*`));
    for (const file of readdirSync(work)) if (file.endsWith('.deb')) run('dpkg-deb', '--extract', file, 'root');
    // Another benchmark may have finished the same download in the meantime.
    if (!existsSync(root)) renameSync(join(work, 'root'), root);
  } catch (cause) {
    throw new Error(`could not fetch etcd ${ETCD_VERSION} from Debian ${SUITE}: ${String(cause)}`, { cause });
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}
