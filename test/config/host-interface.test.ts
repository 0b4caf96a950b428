/**
 * Tests automatic address selection on realistic machines: with containers, with tunnels, with several interfaces, with
 * only IPv6, and with no address yet.
 */
import assert from 'node:assert/strict';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { withAddress } from '../../src/config/address-wait.ts';
import {
  chooseInterface,
  defaultRouteInterfaces,
  type Host,
  settledAddresses,
  temporaryAddresses,
} from '../../src/config/host-interface.ts';
import { interfaceKinds } from '../../src/config/interface-kinds.ts';
import { tempDir } from '../support/temp-dir.ts';
import { addressEntry, fakeHost, type Machine } from './machines.ts';
import { ConfigError, type NodeConfig, type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';

const docker0 = ['172.17.0.1'];
const MACHINES: readonly (readonly [what: string, machine: Machine, chosen: string])[] = [
  ['a card with the default route', { has: { eth1: ['10.1.0.5'], eth0: ['10.0.0.5'] }, routes: ['eth0'] }, '10.0.0.5'],
  ['the cheaper of two', { has: { eth0: ['10.0.0.5'], wlan0: ['10.2.0.5'] }, routes: ['wlan0', 'eth0'] }, '10.2.0.5'],
  [
    'containers numbered before the card, no route',
    { has: { docker0, 'br-0123456789ab': ['172.18.0.1'], eth0: ['10.0.0.5'] }, kinds: {} },
    '10.0.0.5',
  ],
  [
    'a bridge that the kernel knows to hold containers only',
    { has: { lab: docker0 }, kinds: { lab: 'virtual' } },
    '127.0.0.1',
  ],
  [
    'a bridge that leads out',
    { has: { vmbr0: ['10.0.0.5'] }, kinds: { vmbr0: 'virtual' }, routes: ['vmbr0'] },
    '10.0.0.5',
  ],
  [
    'a VPN with a cheaper route than the card',
    { has: { tun0: ['10.8.0.2'], eth0: ['10.0.0.5'] }, kinds: {}, routes: ['tun0', 'eth0'] },
    '10.0.0.5',
  ],
  ['nothing but a VPN', { has: { wg0: ['10.8.0.2'] }, kinds: { wg0: 'tunnel' } }, '10.8.0.2'],
  ['IPv6 only', { has: { docker0, eth0: ['fe80::5', 'fd00::5'] }, kinds: {}, routes6: ['eth0'] }, 'fd00::5'],
  [
    'the IPv6 route before a storage network',
    { has: { eth1: ['10.1.0.5'], eth0: ['2001:db8::5'] }, routes6: ['eth0'] },
    '2001:db8::5',
  ],
  ['an address that means nothing without a zone', { has: { eth0: ['fe80::5'] } }, '127.0.0.1'],
  ['an address that the machine gave itself, beside a tunnel', { has: { eth0: ['169.254.3.4'] } }, '169.254.3.4'],
  ['loopback alone', { has: {} }, '127.0.0.1'],
];

describe('the network interface', () => {
  for (const [what, machine, address] of MACHINES) {
    it(`is chosen correctly: ${what}`, () => {
      const chosen = chooseInterface(undefined, fakeHost(machine));
      assert.equal(typeof chosen === 'string' ? chosen : chosen.address, address);
    });
  }

  it('can be selected by name (IPv4 first, link-local last), by address, or by any loopback address', () => {
    const host = fakeHost({
      has: {
        docker0,
        eth0: ['fe80::5', '169.254.0.5', 'fd00::5', '10.0.0.5'],
        eth1: ['fe80::6', '169.254.0.6', 'fd00::6'],
      },
    });
    const chosen = (option: string): unknown => {
      const found = chooseInterface(option, host);
      return typeof found === 'string' ? found : [found.name, found.address];
    };
    assert.deepEqual(chosen('eth0'), ['eth0', '10.0.0.5']);
    assert.deepEqual(chosen('eth1'), ['eth1', 'fd00::6']);
    assert.deepEqual(chosen('172.17.0.1'), ['docker0', '172.17.0.1']);
    assert.deepEqual(chosen('127.0.0.9'), ['lo', '127.0.0.9']);
    assert.deepEqual(chosen('localhost'), ['lo', '127.0.0.1']);
    assert.deepEqual(chosen('::1'), ['lo', '::1']);
    assert.match(String(chosen('0.0.0.0')), /this machine has/);
    assert.deepEqual(defaultRouteInterfaces('garbage\n\nx'), []);
  });

  it('omits tentative IPv6 addresses, and lists temporary addresses after permanent ones', () => {
    const flags = `fd0000000000000000000000000000a1 04 40 00 01 eth0
fd0000000000000000000000000000a2 04 40 00 40 eth0
fd0000000000000000000000000000a3 04 40 00 80 eth0`;
    const settled = settledAddresses({ eth0: ['fd00::a1', 'fd00::a2', 'fd00::a3'].map(addressEntry) }, flags);
    assert.deepEqual(
      settled['eth0']?.map(({ address }) => address),
      ['fd00::a3', 'fd00::a1'],
    );
    assert.deepEqual(temporaryAddresses(settled, flags), ['fd00::a1']);
  });

  it("is classified from the kernel's information", () => {
    const sysfs = tempDir('sysfs');
    const files: readonly (readonly [path: string, text: string])[] = [
      ['lo/type', '772'],
      ['enp3s0/type', '1'],
      ['enp3s0/device/vendor', ''],
      ['lan/type', '1'],
      ['lan/bridge/stp_state', ''],
      ['lan/brif/enp3s0', ''],
      ['boxes/type', '1'],
      ['boxes/bridge/stp_state', ''],
      ['boxes/brif/veth12', ''],
      ['office/type', '1'],
      ['office/tun_flags', '0x1002'],
      ['home/type', '65534'],
      ['home/uevent', 'DEVTYPE=wireguard\nINTERFACE=home\n'],
      ['eth0/type', '1'],
      ['bonding_masters', ''],
    ];
    for (const [path, text] of files) {
      mkdirSync(dirname(join(sysfs, path)), { recursive: true });
      writeFileSync(join(sysfs, path), text);
    }
    const kinds = interfaceKinds(sysfs);
    rmSync(sysfs, { recursive: true });
    const expected = { enp3s0: 'card', lan: 'card', boxes: 'virtual', office: 'tunnel', home: 'tunnel', eth0: 'card' };
    assert.deepEqual({ ...kinds }, expected);
  });
});

describe('a node on a machine without an address', () => {
  /**
   * Resolves the settings on the first state of a machine, and then starts while the machine advances by one state per
   * poll.
   */
  async function start(
    options: NodeOptions,
    machines: readonly Machine[],
    timeoutMs = 60_000,
    told: string[] = [],
  ): Promise<{ config: NodeConfig; told: string[] }> {
    const hosts = machines.map(fakeHost);
    let looks = 0;
    const config = await withAddress(resolveNodeConfig(options, { host: hosts[0] as Host }), {
      signal: AbortSignal.timeout(30_000),
      report: (text) => told.push(text),
      host: () => hosts[Math.min(looks++, hosts.length - 1)] as Host,
      pollIntervalMs: 5,
      timeoutMs,
    });
    return { config, told };
  }
  const bare: Machine = { has: { docker0 }, kinds: { docker0: 'virtual', eth0: 'card' } };
  const cabled: Machine = { ...bare, has: { docker0, eth0: ['10.0.0.5'] } };

  it('waits, and logs one line about the missing address and one when it appears', async () => {
    const { config, told } = await start({ httpEndpoint: '0.0.0.0:80' }, [bare, bare, bare, cabled]);
    assert.equal(config.interface.address, '10.0.0.5');
    const { serf, http } = config.endpoints;
    assert.deepEqual([serf.bind.host, serf.advertise.host], ['10.0.0.5', '10.0.0.5']);
    assert.deepEqual([http.bind.host, http.advertise.host], ['0.0.0.0', '10.0.0.5']);
    assert.match(
      told.join('\n'),
      /^eth0 has no address: this node will start as soon as an address is available, or in 60s on 127.0.0.1\neth0 now has the address 10/,
    );
  });

  it('falls back to loopback after a timeout, immediately if there is no interface, and never if one was named', async () => {
    const alone = await start({}, [bare], 50);
    assert.equal(alone.config.interface.chosenBy, 'loopback');
    assert.match(
      alone.told.at(-1) ?? '',
      /^eth0 has no address: .* no other machine can reach it: check the network cable and DHCP$/,
    );
    const noCard = await start({}, [{ has: {} }]);
    assert.deepEqual(
      [noCard.config.interface.address, noCard.told],
      [
        '127.0.0.1',
        [
          'this machine has no network interface: this node will use 127.0.0.1 until an address is available, and no other machine can reach it',
        ],
      ],
    );
    const late = await start({ interface: 'eth0' }, [...new Array<Machine>(9).fill(bare), cabled], 0);
    assert.equal(late.config.interface.address, '10.0.0.5');
  });

  it('fails to start if the configured address never appears, and waits for an address in the allowed networks', async () => {
    const told: string[] = [];
    await assert.rejects(start({ interface: '10.9.9.9' }, [bare], 50, told), (error: unknown) => {
      assert.ok(error instanceof ConfigError);
      assert.match(error.message, /no interface matches 10\.9\.9\.9; this machine has lo 127/);
      return true;
    });
    assert.match(told.join(), /: this node will wait 1s for it, then stop \(exit code 78\)$/);
    const { config } = await start({ cidrsAllowed: '10.0.0.0/8' }, [bare, bare, cabled]);
    assert.equal(config.interface.address, '10.0.0.5');
  });

  for (const option of ['wg0', '100.64.0.3'])
    it(`waits for ${option} although another interface is ready, and lists the existing ones at once`, async () => {
      const tunneled: Machine = { has: { ...cabled.has, wg0: ['100.64.0.3'] } };
      const { config, told } = await start({ interface: option }, [cabled, cabled, tunneled]);
      assert.equal(config.endpoints.raft.bind.host, '100.64.0.3');
      assert.match(told[0] ?? '', /; this machine has .*eth0 10\.0\.0\.5: this node will wait 60s/);
      await assert.rejects(start({ interface: option }, [cabled], 20), { exitCode: 78 });
    });

  it('stops waiting when it is aborted', async () => {
    const config = resolveNodeConfig({}, { host: fakeHost(bare) });
    const signal = AbortSignal.abort(new Error('enough'));
    await assert.rejects(
      withAddress(config, { signal, report: () => undefined, host: () => fakeHost(bare) }),
      /enough/,
    );
  });
});
