/** Tests, second by second, which address a running node moves to when its machine's addresses change. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { AddressWatch } from '../../src/config/address-watch.ts';
import { type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';
import { fakeHost, type Machine } from './machines.ts';

const eth0 = (...addresses: string[]): Machine => ({ has: { docker0: ['172.17.0.1'], eth0: addresses }, kinds: {} });
const HOUR_S = 3_600;

/** A state of the machine and its duration in seconds. */
type Phase = readonly [machine: Machine, seconds: number];

/** Returns the node's address changes with their times in seconds, and the messages that it reported. */
async function live(
  phases: readonly Phase[],
  options: NodeOptions = {},
  refusals = 0,
  { peers = [], discovered }: { readonly peers?: readonly string[]; readonly discovered?: string } = {},
): Promise<{ readonly moves: readonly string[]; readonly told: readonly string[]; readonly cuts: readonly string[] }> {
  let host = fakeHost((phases[0] as Phase)[0]);
  let second = 0;
  let listed = host.interfaces;
  const moves: string[] = [];
  const told: string[] = [];
  const cuts: string[] = [];
  await using watch = new AddressWatch(resolveNodeConfig(options, { host }), {
    host: () => host,
    listed: () => listed,
    now: () => second * 1_000,
    peers: () => peers,
    cutOff: (why) => cuts.push(why === undefined ? 'over' : 'cut off'),
    report: (text) => told.push(text),
    move: async ({ address }) => {
      if (refusals-- > 0) throw new Error('the port is already in use');
      moves.push(`${second}: ${address}`);
    },
  });
  if (discovered !== undefined) await watch.goTo(discovered);
  for (const [machine, seconds] of phases) {
    host = fakeHost(machine);
    listed = fakeHost({ ...machine, tentative: [] }).interfaces;
    for (const end = second + seconds; second < end; second++) await watch.look();
  }
  return { moves, told, cuts };
}

const CASES: readonly (readonly [
  what: string,
  phases: readonly Phase[],
  moves: readonly string[],
  options?: NodeOptions,
])[] = [
  [
    'moves to its advertised address when a VPN brings it, and then keeps it',
    [
      [eth0('10.0.0.5'), 90],
      [{ has: { eth0: ['10.0.0.5'], wg0: ['100.64.0.3'] }, kinds: {} }, 90],
      [eth0('10.0.0.5'), 90],
    ],
    ['90: 100.64.0.3'],
    { advertise: '100.64.0.3' },
  ],
  [
    'stays as long as its address is there',
    [
      [eth0('10.0.0.5'), 90],
      [eth0('10.0.0.4', '10.0.0.5'), 90],
    ],
    [],
  ],
  [
    'takes the new address of its interface at once',
    [
      [eth0('10.0.0.5'), 90],
      [eth0('10.0.0.9'), 9],
    ],
    ['90: 10.0.0.9'],
  ],
  [
    'waits for an interface that is made anew',
    [
      [eth0('10.0.0.5'), 90],
      [eth0(), 40],
      [eth0('10.0.0.5'), 9],
    ],
    [],
  ],
  [
    'leaves loopback as soon as there is a card',
    [
      [{ has: {} }, HOUR_S],
      [eth0('10.0.0.5'), 9],
    ],
    ['3600: 10.0.0.5'],
  ],
  [
    'takes another interface after a while, and comes back',
    [
      [{ has: { eth0: ['10.0.0.5'], eth1: ['10.1.0.5'] } }, 90],
      [{ has: { eth0: [], eth1: ['10.1.0.5'] } }, HOUR_S],
      [{ has: { eth0: ['10.0.0.7'], eth1: ['10.1.0.5'] } }, 9],
    ],
    ['100: 10.1.0.5', '3690: 10.0.0.7'],
  ],
  [
    'takes IPv4 when it comes after IPv6 at boot, and not for a lease that is renewed',
    [
      [eth0('fd00::5'), 3],
      [eth0('fd00::5', '10.0.0.5'), 90],
      [eth0('fd00::5'), 4],
      [eth0('fd00::5', '10.0.0.5'), 9],
    ],
    ['3: 10.0.0.5'],
  ],
  [
    'stays with IPv6 later on',
    [
      [eth0('fd00::5'), 90],
      [eth0('fd00::5', '10.0.0.5'), 90],
    ],
    [],
  ],
  [
    'never exchanges an address that was asked for',
    [
      [eth0('10.0.0.5'), 90],
      [eth0('10.0.0.9'), 90],
      [eth0('10.0.0.5'), 9],
    ],
    [],
    { interface: '10.0.0.5' },
  ],
  [
    'stays on the interface that was asked for',
    [
      [eth0('10.0.0.5'), 90],
      [{ has: { eth1: ['10.1.0.5'], eth0: [] } }, 90],
      [eth0('10.0.0.9'), 9],
    ],
    ['180: 10.0.0.9'],
    { interface: 'eth0' },
  ],
  [
    'keeps to the networks of gossip',
    [
      [eth0('10.0.0.5'), 90],
      [eth0('192.168.0.5'), 90],
      [eth0('10.0.0.9'), 9],
    ],
    ['180: 10.0.0.9'],
    { cidrsAllowed: '10.0.0.0/8' },
  ],
  [
    'stays during a short DHCP gap that leaves a link-local address',
    [
      [eth0('10.0.0.5'), 90],
      [eth0('169.254.7.7'), 3],
      [eth0('169.254.7.7', '10.0.0.5'), 90],
    ],
    [],
  ],
  [
    'uses a link-local address during a long DHCP gap, and returns',
    [
      [eth0('10.0.0.5'), 90],
      [eth0('169.254.7.7'), 30],
      [eth0('169.254.7.7', '10.0.0.9'), 90],
    ],
    ['100: 169.254.7.7', '120: 10.0.0.9'],
  ],
  [
    'does the same on the interface that was asked for',
    [
      [eth0('169.254.7.7', '10.0.0.5'), 90],
      [eth0('169.254.7.7'), 30],
      [eth0('169.254.7.7', '10.0.0.5'), 90],
    ],
    ['100: 169.254.7.7', '120: 10.0.0.5'],
    { interface: 'eth0' },
  ],
  [
    'leaves the link-local address that it started with, however late DHCP responds',
    [
      [eth0('169.254.7.7'), HOUR_S],
      [eth0('169.254.7.7', '10.0.0.5'), 90],
    ],
    ['3600: 10.0.0.5'],
    { zeroconf: true },
  ],
  [
    'does the same if the link-local address is on an alias',
    [
      [{ has: { 'eth0:avahi': ['169.254.7.7'] } }, 90],
      [{ has: { 'eth0:avahi': ['169.254.7.7'], eth0: ['10.0.0.5'] } }, 90],
    ],
    ['90: 10.0.0.5'],
    { zeroconf: true },
  ],
  [
    'leaves a link-local address for another interface if discovery cannot move it',
    [
      [{ has: { eth0: ['169.254.7.7'] } }, 90],
      [{ has: { eth0: ['169.254.7.7'], eth1: ['10.0.0.5'] } }, 90],
    ],
    ['90: 10.0.0.5'],
  ],
  [
    'stays on a link-local network when another interface appears, if discovery can move it',
    [
      [{ has: { eth0: ['169.254.7.7'] } }, 90],
      [{ has: { eth0: ['169.254.7.7'], eth1: ['10.0.0.5'] } }, 90],
    ],
    [],
    { zeroconf: true },
  ],
  [
    'returns to IPv4 after it has fallen back to IPv6',
    [
      [eth0('fd00::5', '10.0.0.5'), 90],
      [eth0('fd00::5'), 30],
      [eth0('fd00::5', '10.0.0.9'), 90],
    ],
    ['100: fd00::5', '120: 10.0.0.9'],
  ],
  [
    'returns to IPv6 after it has fallen back to IPv4',
    [
      [eth0('fd00::5'), 90],
      [eth0('10.0.0.5'), 30],
      [eth0('fd00::5', '10.0.0.5'), 90],
    ],
    ['100: 10.0.0.5', '120: fd00::5'],
  ],
  [
    'returns from a second address of its interface',
    [
      [eth0('10.0.0.5', '192.168.9.5'), 90],
      [eth0('192.168.9.5'), 3],
      [eth0('192.168.9.5', '10.0.0.5'), 90],
    ],
    ['90: 192.168.9.5', '93: 10.0.0.5'],
  ],
  [
    'does not exchange IPv6 for a link-local address on the interface that was asked for',
    [
      [eth0('fd00::5'), 90],
      [eth0('169.254.7.7', 'fd00::5'), 90],
    ],
    [],
    { interface: 'eth0' },
  ],
  [
    'leaves a temporary address for a permanent one',
    [
      [{ ...eth0('fd00::a1'), temporary: ['fd00::a1'] }, 90],
      [{ ...eth0('fd00::5', 'fd00::a1'), temporary: ['fd00::a1'] }, 90],
    ],
    ['90: fd00::5'],
  ],
  [
    'notices when a new address passes duplicate address detection',
    [
      [{ has: {} }, 90],
      [{ ...eth0('fd00::5'), tentative: ['fd00::5'] }, 2],
      [eth0('fd00::5'), 9],
    ],
    ['92: fd00::5'],
  ],
  [
    'returns to the interface that it preferred while it was starting',
    [
      [{ has: { wlan0: ['192.168.1.5'] } }, 5],
      [{ has: { eth0: ['10.0.0.5'], wlan0: ['192.168.1.5'] }, routes: ['eth0'] }, 85],
      [{ has: { wlan0: ['192.168.1.5'] } }, 30],
      [{ has: { eth0: ['10.0.0.5'], wlan0: ['192.168.1.5'] }, routes: ['eth0'] }, 30],
    ],
    ['5: 10.0.0.5', '100: 192.168.1.5', '120: 10.0.0.5'],
  ],
  [
    'goes from a link-local address through IPv6 to the address that DHCP provides later',
    [
      [eth0('169.254.7.7'), 90],
      [eth0('169.254.7.7', 'fd00::5'), 90],
      [eth0('10.0.0.5', 'fd00::5'), 30],
    ],
    ['90: fd00::5', '180: 10.0.0.5'],
  ],
  [
    'moves at once when a regular address replaces the link-local alias',
    [
      [{ has: { 'eth0:avahi': ['169.254.7.7'] } }, 90],
      [{ has: { eth0: ['10.0.0.5'] } }, 30],
    ],
    ['90: 10.0.0.5'],
  ],
];

describe('a running node', () => {
  for (const [what, phases, moves, options] of CASES)
    it(what, async () => assert.deepEqual((await live(phases, options)).moves, moves));

  it('stays on a link-local network if its peers are there', async () => {
    const cable: Phase = [eth0('169.254.7.7'), 90];
    const withWiFi: Phase = [{ has: { eth0: ['169.254.7.7'], wlan0: ['192.168.1.5'] }, routes: ['wlan0'] }, 30];
    assert.deepEqual((await live([cable, withWiFi])).moves, ['90: 192.168.1.5']);
    assert.deepEqual((await live([cable, withWiFi], {}, 0, { peers: ['169.254.7.7', '169.254.7.8'] })).moves, []);
    const both: Phase = [{ has: { eth0: ['10.0.0.5'], 'eth0:avahi': ['169.254.7.7'] } }, 90];
    const { moves } = await live([both], { zeroconf: true }, 0, { discovered: '169.254.7.7' });
    assert.deepEqual(moves, ['0: 169.254.7.7']);
  });

  it('does not say that an unplugged interface has lost its address', async () => {
    const { told } = await live([
      [eth0('10.0.0.5'), 9],
      [{ ...eth0(), disconnected: ['eth0'] }, 9],
    ]);
    assert.match(told.join('|'), /^the interface eth0 is disconnected, [^|]*: check its cable[^|]*$/);
  });

  it('reports each change once, and retries if it could not listen', async () => {
    const { told, cuts } = await live(
      [
        [eth0('10.0.0.5'), 9],
        [eth0(), 9],
        [eth0('10.0.0.5'), 9],
        [eth0('10.0.0.9'), 9],
      ],
      {},
      3,
    );
    assert.deepEqual(told, [
      'the interface eth0 has lost the address 10.0.0.5: this node is unreachable until it has an address',
      'eth0 has the address 10.0.0.5 again',
      'this node cannot listen on its new address yet and will retry every second: the port is already in use',
      'eth0 has the address 10.0.0.9 instead of 10.0.0.5: this node has switched to that address',
    ]);
    assert.deepEqual(cuts, ['cut off', 'over']);
  });
});
