/** Starts three-node clusters of other programs with their default settings, as a baseline for funknode's idle cost. */
import { execFileSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Etcd } from './etcd.ts';
import { isOwnNetwork } from './own-network.ts';
import { Program } from './program.ts';

const BARE = fileURLToPath(new URL('./bare-heartbeats.js', import.meta.url));
const START_MS = 30_000;
/** clusterfunk requires a non-loopback address on an interface that supports multicast. */
const PUBLIC_HOST = '10.99.0.1';

/** Returns the clusters by program name. clusterfunk is included if `CLUSTERFUNK` points to its demo server. */
export async function startIdlePeers(): Promise<ReadonlyMap<string, readonly Program[]>> {
  if (!isOwnNetwork) throw new Error('other programs run only in a private network namespace, which requires root');
  const etcd = new Etcd();
  await etcd.leader();
  const peers = new Map([
    ['etcd', etcd.programs],
    ['Serf', await startSerf()],
  ]);
  const leader = await started([process.execPath, BARE, 'leader'], 'listening');
  peers.set('only heartbeats, in Node.js', [
    leader,
    ...[1, 2].map(() => new Program([process.execPath, BARE], () => undefined)),
  ]);
  const clusterfunk = process.env['CLUSTERFUNK'];
  if (clusterfunk !== undefined) peers.set('clusterfunk', await startClusterfunk(clusterfunk));
  return peers;
}

async function startSerf(): Promise<readonly Program[]> {
  const programs: Program[] = [];
  for (const number of [1, 2, 3]) {
    const addresses = [`-bind=127.0.0.1:2100${number}`, `-rpc-addr=127.0.0.1:2200${number}`];
    const join = number === 1 ? [] : ['-join=127.0.0.1:21001'];
    programs.push(await started(['serf', 'agent', `-node=n${number}`, ...addresses, ...join], 'EventMemberJoin: n1'));
  }
  return programs;
}

async function startClusterfunk(server: string): Promise<readonly Program[]> {
  execFileSync('ip', ['address', 'add', `${PUBLIC_HOST}/32`, 'dev', 'lo']);
  execFileSync('ip', ['link', 'set', 'lo', 'multicast', 'on']);
  const programs: Program[] = [];
  for (const number of [1, 2, 3]) {
    const words = [server, '--cluster-zero-conf=false', `--cluster-serf-endpoint=${PUBLIC_HOST}:2310${number}`];
    if (number > 1) words.push('--cluster-raft-bootstrap=false', `--cluster-serf-join-address=${PUBLIC_HOST}:23101`);
    programs.push(await started(words, 'shards allocated to me'));
  }
  return programs;
}

/** Starts a program, and resolves once it has printed `sign`. */
async function started(words: readonly string[], sign: string): Promise<Program> {
  let hasPrinted = false;
  const program = new Program(words, (line) => {
    hasPrinted ||= line.includes(sign);
  });
  await until(() => hasPrinted, words.join(' '));
  return program;
}

async function until(isUp: () => boolean, name: string): Promise<void> {
  for (const end = performance.now() + START_MS; !isUp(); await sleep(50))
    if (performance.now() > end) throw new Error(`${name} has not started`);
}
