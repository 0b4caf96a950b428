/** Three machines on one LAN, which can be put behind NAT or a firewall, and the applications that run on them. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { NodeOptions } from '../../../../src/index.ts';
import { openBuild } from '../../../compat/build.ts';
import { SpawnedProcess } from '../../../support/spawned-process.ts';
import { tempDir } from '../../../support/temp-dir.ts';
import { until } from '../../../support/until.ts';
import { ROOT } from '../../../tools/source-tree.ts';
import { addressOf, Namespaces, namespaceOf, TEST_CLIENTS } from '../../support/network-namespaces.ts';
import { E2E_TIMEOUT_MS } from '../../support/node-process.ts';

export const MACHINES: readonly number[] = [1, 2, 3];
/** The machine that operators and clients use. */
export const OPERATOR = 'm';
const APPLICATION = fileURLToPath(new URL('../../programs/network-application.js', import.meta.url));
/** Set this variable to test a release or an installed package instead of the checkout. */
const BUILD = openBuild(process.env['TESTED_BUILD'] ?? ROOT);

type Machine = number | typeof OPERATOR;

/** Returns the ports in the manual's firewall table as an nftables set, together with the application's own port. */
function documentedPorts(protocol: 'TCP' | 'UDP'): string {
  const table = readFileSync(join(ROOT, 'docs/reference/network.md'), 'utf8').split('## Firewall')[1] ?? '';
  const rows = [...table.matchAll(/^\| (\d+) ((?:UDP|TCP| and )+):/gm)].filter((row) => row[2]?.includes(protocol));
  return `{ ${[8080, ...rows.map((row) => row[1])].join(', ')} }`;
}

export class Site implements AsyncDisposable {
  readonly namespaces: Namespaces = new Namespaces(2 * MACHINES.length, 'bare');
  readonly #directory: string = tempDir('site');
  readonly #env: NodeJS.ProcessEnv = { PATH: process.env['PATH'], HOME: this.#directory };
  readonly #processes: SpawnedProcess[] = [];
  /** The namespace of each machine's container, if it has one. */
  readonly #containers: Map<Machine, number> = new Map();
  #token: string | undefined;

  constructor() {
    for (const at of MACHINES) this.namespaces.plug(at, addressOf(at));
  }

  /** Runs a shell script on a machine, outside its container. */
  shell(at: Machine, script: string): void {
    execFileSync('ip', ['netns', 'exec', this.#namespace(at), 'sh', '-ec', script], { stdio: 'pipe' });
  }

  /** Adds a container with published ports. All containers have one address, and cannot reach their own ports. */
  addNat(at: number): void {
    const container = at + MACHINES.length;
    this.#containers.set(at, container);
    this.shell(
      at,
      `ip link add veth0 type veth peer name eth0 netns ${this.#namespace(container)}
      ip link set veth0 master docker0 up
      echo 1 >/proc/sys/net/ipv4/ip_forward
      nft 'table ip nat {
        chain published { type nat hook prerouting priority -100
          iifname eth0 tcp dport ${documentedPorts('TCP')} dnat to 172.17.0.2
          iifname eth0 udp dport ${documentedPorts('UDP')} dnat to 172.17.0.2; }
        chain outgoing { type nat hook postrouting priority 100; oifname eth0 masquerade; }; }'`,
    );
    this.shell(
      container,
      `ip link delete docker0; ip address add 172.17.0.2/16 dev eth0; ip link set eth0 up
      ip route add default via 172.17.0.1`,
    );
  }

  /** Drops everything except tracked connections and new ones to the documented ports. */
  addFirewall(at: number): void {
    const rules = `priority 0; policy drop; iifname lo accept; ct state established,related accept
      tcp dport ${documentedPorts('TCP')} tcp flags & (syn | ack) == syn accept
      udp dport ${documentedPorts('UDP')} accept;`;
    const chains = ['input', 'forward'].map((hook) => `chain ${hook} { type filter hook ${hook} ${rules} };`);
    this.shell(at, `nft 'table inet firewall { ${chains.join(' ')} }'`);
  }

  /** Adds a private network with the default route, on which every machine has the same address, as in Vagrant. */
  addPrivateNetwork(at: number): void {
    this.shell(
      at,
      `ip link add eth1 type veth peer name veth1; ip address add 10.0.2.15/24 dev eth1
      ip link set eth1 up; ip link set veth1 up; ip route add default dev eth1`,
    );
  }

  start(at: number, options: NodeOptions, worker = 0): SpawnedProcess {
    const nodeId = worker === 0 ? `n${at}` : `n${at}-${worker}`;
    const all = {
      nodeId,
      dataDir: join(this.#directory, nodeId),
      token: this.#token,
      trustedClients: TEST_CLIENTS,
      ...options,
    };
    return this.#spawn(at, [process.execPath, APPLICATION, BUILD.root, JSON.stringify(all), String(worker)], nodeId);
  }

  /** Creates the token for nodes that start later, and the certificate for clients. */
  async issueCredentials(first: SpawnedProcess, role = 'voter'): Promise<void> {
    await first.waitUntil('the credential', () => first.output.includes('"credential"') || undefined);
    const created = await this.funkctl(1, 'token', 'create', '--node-role', role);
    this.#token = /fnk1-\S+/.exec(created)?.[0];
    assert.ok(this.#token, created);
    await this.funkctl(1, 'certificate', join(this.#directory, 'certs'));
  }

  funkctl(at: Machine, ...args: string[]): Promise<string> {
    return this.#run(at, [process.execPath, BUILD.funkctl, ...args]);
  }

  etcdctl(at: Machine, host: string, ...args: string[]): Promise<string> {
    return this.#run(at, ['etcdctl', '--endpoints', ...this.#target(`${host}:2379`), ...args]);
  }

  curl(at: Machine, address: string): Promise<string> {
    return this.#run(at, ['curl', '-sS', '-m', '10', ...this.#target(address)]);
  }

  /** Runs one of the checks in the application. */
  check(at: number, name: string): Promise<string> {
    return this.#run(at, ['curl', '-sS', '-m', '45', `http://127.0.0.1:8000/${name}`]);
  }

  async untilChecked(at: number, name: string, expected: string): Promise<void> {
    await untilMatches(`${name} on n${at}`, () => this.check(at, name), new RegExp(`^${expected}$`));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map((each) => each[Symbol.asyncDispose]()));
    this.namespaces[Symbol.dispose]();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  /** Returns a URL and the TLS options, which are the same for curl and etcdctl. */
  #target(address: string): string[] {
    if (this.#token === undefined) return [`http://${address}`];
    const file = (name: string): string => join(this.#directory, 'certs', name);
    return [`https://${address}`, '--cacert', file('ca.crt'), '--cert', file('tls.crt'), '--key', file('tls.key')];
  }

  async #run(at: Machine, command: readonly string[]): Promise<string> {
    const client = this.#spawn(at, command, 'client');
    await client.endedOrKilled();
    return client.output;
  }

  #spawn(at: Machine, command: readonly string[], name: string): SpawnedProcess {
    const inside = ['netns', 'exec', this.#namespace(this.#containers.get(at) ?? at)];
    const spawned = new SpawnedProcess('ip', [...inside, ...command], { name, env: this.#env });
    this.#processes.push(spawned);
    return spawned;
  }

  #namespace(at: Machine): string {
    return namespaceOf(this.namespaces.prefix, at);
  }
}

export async function untilMatches(what: string, read: () => Promise<string>, expected: RegExp): Promise<void> {
  await until(what, () => read().then((output) => expected.test(output) || output), E2E_TIMEOUT_MS);
}
