/** Runs Debian's PostgreSQL server for a test. It listens only on a Unix socket in a temporary directory. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { programPath, skipWithout } from './peer.ts';

const VERSIONS = '/usr/lib/postgresql';
/** The server refuses to run as root. */
const USER = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : {};

function binaries(): string | undefined {
  const folders = existsSync(VERSIONS) ? readdirSync(VERSIONS).map((version) => join(VERSIONS, version, 'bin')) : [];
  return folders.find((folder) => existsSync(join(folder, 'initdb')));
}

export function skipWithoutPostgres(): string | false {
  return binaries() === undefined && skipWithout('initdb');
}

export interface Postgres {
  readonly url: string;
  /** Starts the server again after `stop`. */
  start(): Promise<void>;
  /** Stops the server without a checkpoint, as a crash would. */
  stop(): Promise<void>;
}

/** Starts a new server, or a standby for `primary` that has the application name `standby`. */
export async function startPostgres(primary?: Postgres): Promise<Postgres> {
  const folder = tempDir('postgres');
  chmodSync(folder, 0o777);
  const program = (name: string): string => join(binaries() ?? '', name);
  const options = { ...USER, cwd: folder };
  const data = join(folder, 'data');
  const [command, ...args] =
    primary === undefined
      ? ['initdb', '-U', 'test', '-A', 'trust', '-E', 'UTF8', '--locale=C']
      : ['pg_basebackup', '-d', `${primary.url}?application_name=standby`, '-R', '-c', 'fast'];
  execFileSync(program(command as string), ['-D', data, '-N', ...args], options);
  let stop = async (): Promise<void> => undefined;
  const start = async (): Promise<void> => {
    const server = spawn(program('postgres'), ['-D', data, '-k', folder, '-h', ''], {
      ...options,
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    const quit = (): void => void server.kill('SIGQUIT');
    const exited = once(server, 'exit');
    let log = '';
    server.stderr.on('data', (text) => {
      log += text;
    });
    process.on('exit', quit);
    stop = async () => {
      process.off('exit', quit);
      quit();
      await exited;
    };
    await until('PostgreSQL is ready', () => /ready to accept (read.only )?connections/.test(log) || log, 60_000);
  };
  await start();
  return { url: `postgres://test@${encodeURIComponent(folder)}/postgres`, start, stop: () => stop() };
}

/** Runs PgBouncer in transaction mode in front of a server. It also listens only on a Unix socket. */
export async function startPgBouncer({ url }: Postgres): Promise<Postgres> {
  const folder = tempDir('pgbouncer');
  const file = join(folder, 'pgbouncer.ini');
  const database = `postgres = host=${decodeURIComponent(new URL(url).host)} user=test`;
  const settings = ['listen_port = 5432', 'auth_type = any', 'pool_mode = transaction', 'server_login_retry = 1'];
  chmodSync(folder, 0o777);
  writeFileSync(file, ['[databases]', database, '[pgbouncer]', `unix_socket_dir = ${folder}`, ...settings].join('\n'));
  let bouncer: SpawnedProcess;
  const start = async (): Promise<void> => {
    bouncer = new SpawnedProcess(programPath('pgbouncer') ?? '', [file], { ...USER, cwd: folder });
    await bouncer.waitUntil('PgBouncer is ready', () => /process up/.exec(bouncer.output)?.[0]);
  };
  await start();
  return {
    url: `postgres://test@${encodeURIComponent(folder)}/postgres`,
    start,
    stop: () => bouncer[Symbol.asyncDispose](),
  };
}
