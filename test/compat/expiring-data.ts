/**
 * Checks users, leases, history, pauses, tokens and certificates, in both a plain and a secured cluster. Most of these
 * expire, so a recorded data set would soon be useless. Instead, the released build writes them during the test and is
 * then killed, and this build must return the same responses as the released one.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { readCredential } from '../../src/client.ts';
import { until } from '../support/until.ts';
import type { Build } from './build.ts';
import { EtcdGateway } from './etcd-gateway.ts';
import { Findings } from './findings.ts';
import { NodeRun, type RunResult, run, scratchFolder } from './program-runs.ts';
import { freePort } from '../support/ports.ts';
import type { Release } from './released-build.ts';

export type Security = 'plain' | 'secured';

/** Version 0.1.0 has none of this data. */
export const EXPIRING_CASES: readonly (readonly [Release, Security])[] = [
  ['0.2.0', 'plain'],
  ['0.2.0', 'secured'],
  ['0.3.0', 'plain'],
  ['0.3.0', 'secured'],
  ['0.4.0', 'plain'],
  ['0.4.0', 'secured'],
  ['0.5.0', 'plain'],
  ['0.5.0', 'secured'],
  ['0.6.0', 'plain'],
  ['0.6.0', 'secured'],
  ['0.7.0', 'plain'],
  ['0.7.0', 'secured'],
  ['0.8.0', 'plain'],
  ['0.8.0', 'secured'],
  ['0.9.0', 'plain'],
  ['0.9.0', 'secured'],
  ['0.10.0', 'plain'],
  ['0.10.0', 'secured'],
  ['0.11.0', 'plain'],
  ['0.11.0', 'secured'],
];

const ROOT_PASSWORD = 'root-secret';
const EXIT_UNREACHABLE = 3;
const LEASE_SECONDS = 86_400;
/** The same data is written twice: once before the snapshot, and once after it so that it exists only in the log. */
const LOCATIONS = ['snapshot', 'log'] as const;
type StorageLocation = (typeof LOCATIONS)[number];
const LEASES: Readonly<Record<StorageLocation, string>> = { snapshot: '4021608128172777322', log: '77' };
const ALL_KEYS = { key: btoa('\0'), range_end: btoa('\0') };

/** A node that can run either build. */
interface Site {
  readonly node: NodeRun;
  readonly folder: string;
  readonly clientPort: number;
  readonly security: Security;
}

/** Responses by request name. */
type Observations = Record<string, unknown>;

export async function checkExpiringData(build: Build, released: Build, security: Security): Promise<Findings> {
  const findings = new Findings(`data of ${released.manifest.version}, ${security}`);
  const site = await createSite(released, security);
  const { node, folder } = site;
  await findings.part('the data is written and read back', async () => {
    node.start(['--data-dir', join(folder, 'data'), '--bootstrap', ...(security === 'secured' ? ['--secure'] : [])]);
    await node.ready();
    const revisions = await writeEverything(site);
    const joinToken = security === 'secured' ? (await ctl(site, 'token', 'create')).trim() : undefined;
    const before = await observe(site, revisions);
    await ctl(site, 'backup', join(folder, 'running.backup'));
    await node.stop('SIGKILL');

    node.build = build;
    node.start(['--data-dir', join(folder, 'data')]);
    await node.ready();
    compareObservations(findings, 'reopened', await observe(site, revisions), before);
    if (joinToken !== undefined) await joinWithToken(findings, site, joinToken);
    await revokeLeases(findings, site);
    findings.same('exit code of a graceful stop', await node.stop(), 0);
    if (security === 'plain') await restoreBackup(findings, site, before);
  });
  if (findings.lines.length > 0)
    console.error(`version ${node.build.manifest.version} ran last, exit code ${node.exitCode}:\n${node.log}`);
  await node.stop('SIGKILL');
  return findings;
}

async function createSite(build: Build, security: Security): Promise<Site> {
  const folder = scratchFolder();
  const clientPort = await freePort();
  const cluster = ['--cluster-name', `expiring-${security}-${process.pid}`, '--shards', '16'];
  const node = await NodeRun.create(build, 'ada', [...cluster, '--client-endpoint', `127.0.0.1:${clientPort}`]);
  node.env = { XDG_CONFIG_HOME: join(folder, 'config') };
  node.isSecured = security === 'secured';
  return { node, folder, clientPort, security };
}

function gateway({ folder, clientPort, security }: Site): EtcdGateway {
  if (security === 'plain') return new EtcdGateway(clientPort);
  const file = join(folder, 'config', 'funkctl', `expiring-secured-${process.pid}.json`);
  return new EtcdGateway(clientPort, { credential: readCredential(file) });
}

/** Authenticates as root, using the certificate from the first start in a secured cluster, and a password otherwise. */
async function rootGateway(site: Site): Promise<EtcdGateway> {
  return site.security === 'secured' ? gateway(site) : await gateway(site).logIn('root', ROOT_PASSWORD);
}

async function ctl({ node, security }: Site, ...args: readonly string[]): Promise<string> {
  const user = security === 'plain' ? ['--user', `root:${ROOT_PASSWORD}`] : [];
  const call = (): Promise<RunResult> => node.ctl([...user, '--timeout', '50s', ...args]);
  let result = await call();
  // On a busy machine the connection may not be established in time.
  await until('funkctl reaches the node', async () => {
    if (result.code === EXIT_UNREACHABLE && node.exitCode === undefined) result = await call();
    return result.code !== EXIT_UNREACHABLE || node.exitCode !== undefined;
  });
  const { code, out, err } = result;
  if (code !== 0) throw new Error(`funkctl ${args.join(' ')} ended with ${code}: ${err}${out}`);
  return out;
}

/** Returns revisions that are still in the history. */
async function writeEverything(site: Site): Promise<readonly number[]> {
  if (site.security === 'plain') {
    await gateway(site).call('auth/user/add', { name: 'root', password: ROOT_PASSWORD });
    await gateway(site).call('auth/user/grant', { user: 'root', role: 'root' });
    await gateway(site).call('auth/enable');
  }
  const root = await rootGateway(site);
  // The node writes a snapshot after 32 to 48 MiB of entries and keeps 32 MiB of history, so most of the filler is
  // written first.
  const fill = async (mebibytes: number): Promise<void> => {
    for (let count = 0; count < mebibytes; count += 1) await root.put('filler', 'x'.repeat(2 ** 20));
  };
  await fill(28);
  // A state of more than 48 MiB would postpone the snapshot.
  await root.call('kv/compaction', { revision: await root.put('filler', '') });
  const inSnapshot = await writeToLocation(site, root, 'snapshot');
  await fill(21);
  const snapshots = join(site.folder, 'data', 'snap');
  await until('a snapshot is written', async () => readdirSync(snapshots).some((name) => name.endsWith('.snap')));
  await root.call('kv/deleterange', { key: btoa('filler') });
  const inLog = await writeToLocation(site, root, 'log');
  await root.call('kv/compaction', { revision: inSnapshot[1] });
  return [...inSnapshot, ...inLog];
}

async function writeToLocation(site: Site, root: EtcdGateway, place: StorageLocation): Promise<readonly number[]> {
  await root.call('auth/role/add', { name: place });
  const perm = { permType: 'READWRITE', key: btoa(`${place}/`), range_end: btoa(`${place}0`) };
  await root.call('auth/role/grant', { name: place, perm });
  for (const name of [`${place}-user`, `${place}-deleted`]) {
    await root.call('auth/user/add', { name, password: 'first password' });
    await root.call('auth/user/grant', { user: name, role: place });
  }
  await root.call('auth/user/changepw', { name: `${place}-user`, password: `${place} password` });
  await root.call('auth/user/delete', { name: `${place}-deleted` });
  await root.call('lease/grant', { ID: LEASES[place], TTL: LEASE_SECONDS });
  await ctl(site, 'pause', '--holder', place, '--reason', `kept in the ${place}`, '--for', '24h');
  const revisions = [await root.put(`${place}/key`, 'first'), await root.put(`${place}/key`, 'second')];
  await root.call('kv/deleterange', { key: btoa(`${place}/key`) });
  revisions.push(await root.put(`${place}/leased`, 'attached to a lease', LEASES[place]));
  revisions.push(await root.put(`${place}/key`, 'created again'));
  return revisions;
}

async function observe(site: Site, revisions: readonly number[]): Promise<Observations> {
  const root = await rootGateway(site);
  const seen: Observations = {};
  const read = async (path: string, body: object = {}): Promise<Record<string, unknown>> => {
    const { header: _, ...response } = await root.call(path, body);
    return response;
  };
  seen['keys'] = await read('kv/range', ALL_KEYS);
  seen['users'] = await read('auth/user/list');
  seen['roles'] = await read('auth/role/list');
  seen['leases'] = await read('lease/leases');
  seen['an anonymous read'] =
    (await new EtcdGateway(site.clientPort).post('kv/range', ALL_KEYS).catch(() => undefined))?.status === 200;
  for (const place of LOCATIONS) {
    const keys = { key: btoa(`${place}/`), range_end: btoa(`${place}0`) };
    const [compacted, ...kept] = revisions;
    if (compacted !== undefined)
      seen[`${place}/ at a compacted revision`] = (
        await root.post('kv/range', { ...keys, revision: compacted })
      ).status;
    for (const revision of kept) seen[`${place}/ at ${revision}`] = await read('kv/range', { ...keys, revision });
    seen[`role ${place}`] = await read('auth/role/get', { role: place });
    seen[`user ${place}`] = await read('auth/user/get', { name: `${place}-user` });
    const { TTL, ...lease } = await read('lease/timetolive', { ID: LEASES[place], keys: true });
    seen[`lease ${place}`] = { ...lease, isMostlyLeft: Number(TTL) > LEASE_SECONDS - 3_600 };
    const user = await gateway(site).logIn(`${place}-user`, `${place} password`);
    seen[`what ${place}-user may read`] = [
      (await user.post('kv/range', keys)).status,
      (await user.post('kv/range', ALL_KEYS)).status,
    ];
  }
  const { pauses } = JSON.parse(await ctl(site, '--json', 'pause')) as {
    readonly pauses: readonly { readonly holder: string; readonly reason: string; readonly endsInMs: number }[];
  };
  seen['pauses'] = pauses.map(({ holder, reason, endsInMs }) => [holder, reason, endsInMs > 23 * 3_600_000]);
  if (pauses.length !== LOCATIONS.length) throw new Error(`${pauses.length} pauses instead of ${LOCATIONS.length}`);
  return seen;
}

function compareObservations(findings: Findings, what: string, now: Observations, before: Observations): void {
  for (const [name, response] of Object.entries(now)) findings.same(`${what}: ${name}`, response, before[name]);
}

async function joinWithToken(findings: Findings, { node }: Site, token: string): Promise<void> {
  const args = ['--cluster-name', `expiring-secured-${process.pid}`, '--role', 'non-voter', '--in-memory'];
  const guest = await NodeRun.create(node.build, 'guest', [...args, '--no-shards', '--shards', '16']);
  guest.isSecured = true;
  guest.start(['--join', node.gossip, '--token', token]);
  findings.checked += 1;
  await findings.part('a node joins with a token of the released version', () => guest.ready());
  await guest.stop();
}

async function revokeLeases(findings: Findings, site: Site): Promise<void> {
  const root = await rootGateway(site);
  for (const place of LOCATIONS) {
    await root.call('lease/revoke', { ID: LEASES[place] });
    const { kvs } = await root.call('kv/range', { key: btoa(`${place}/leased`) });
    findings.same(`revoking the lease in the ${place} deletes its key`, kvs, undefined);
  }
}

/** Earlier revisions are not compared, because a restored cluster does not serve them. */
async function restoreBackup(findings: Findings, site: Site, before: Observations): Promise<void> {
  const { node, folder } = site;
  const target = ['--data-dir', join(folder, 'restored')];
  const { code, err } = await run(node.build.funknode, [
    'restore',
    join(folder, 'running.backup'),
    ...target,
    '--replace',
    '--node-id',
    node.name,
  ]);
  if (code !== 0) throw new Error(`funknode restore ended with ${code}: ${err}`);
  node.start(target);
  await node.ready();
  compareObservations(findings, 'restored', await observe(site, []), before);
}
