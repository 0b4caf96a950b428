import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { SeededRandom, randomBelow } from '../../../src/base/random.ts';
import {
  DEFAULT_LIVENESS_CONFIG,
  validateLivenessConfig,
  type LivenessConfig,
} from '../../../src/core/liveness/config.ts';
import { Liveness } from '../../../src/core/liveness/liveness.ts';
import type { LivenessEffect, LivenessEvent } from '../../../src/core/liveness/messages.ts';
import { formatEndpoint, type Endpoint } from '../../../src/model/endpoint.ts';
import { echoOf } from '../../../src/wire/liveness/packet.ts';
import { budget, TEST_SEED } from '../../budget.ts';

const SECRET: Uint8Array = new Uint8Array(32).fill(7);
const PEER: Endpoint = { host: '10.0.0.2', port: 7949 };
const UNKNOWN_PEER: Endpoint = { host: '10.9.9.9', port: 4242 };

/** Drives a core in virtual time. `answer` simulates the network and the peer. */
class Harness {
  readonly core: Liveness;
  now = 1_000;
  readonly events: { readonly at: number; readonly event: LivenessEvent }[] = [];
  readonly sent: { readonly at: number; readonly to: Endpoint; readonly bytes: Uint8Array }[] = [];
  /** Returns the echo of a probe and its delay, or undefined if there is no echo. */
  answer: (to: Endpoint, bytes: Uint8Array) => { readonly bytes: Uint8Array; readonly afterMs: number } | undefined;
  #flying: { readonly at: number; readonly from: Endpoint; readonly bytes: Uint8Array }[] = [];

  constructor(answer: Harness['answer'] = () => undefined, config: Partial<LivenessConfig> = {}) {
    this.core = new Liveness({ ...DEFAULT_LIVENESS_CONFIG, ...config }, SECRET);
    this.answer = answer;
  }

  watch(id = 'n2', endpoint = PEER): void {
    this.#perform((effects) => this.core.step({ kind: 'watch', id, endpoint }, this.now, effects));
  }

  unwatch(id = 'n2'): void {
    this.#perform((effects) => this.core.step({ kind: 'unwatch', id }, this.now, effects));
  }

  /** Advances time while the peer sends other traffic every 50 ms, as a Raft leader does. */
  runWhileHeard(ms: number, id = 'n2'): void {
    for (let left = ms; left > 0; left -= 50) {
      this.run(Math.min(50, left));
      this.#perform((effects) => this.core.step({ kind: 'heard', id }, this.now, effects));
    }
  }

  /** Reports `count` messages from the peer, 600 ms apart, as a non-voter's renewals do. */
  runWhileRenewing(count: number): void {
    for (let i = 0; i < count; i++) {
      this.#perform((effects) => this.core.step({ kind: 'heard', id: 'n2', expectedMs: 900 }, this.now, effects));
      this.run(600);
    }
  }

  receive(from: Endpoint, bytes: Uint8Array): void {
    this.#perform((effects) => this.core.step({ kind: 'datagram', from, bytes }, this.now, effects));
  }

  /** Advances time, handling every deadline and arrival at its exact time. */
  run(ms: number): void {
    const end = this.now + ms;
    for (;;) {
      const arrival = Math.min(...this.#flying.map((packet) => packet.at), Number.POSITIVE_INFINITY);
      const next = Math.min(this.core.nextDeadline(), arrival);
      if (next > end) break;
      this.now = Math.max(this.now, next);
      if (arrival <= this.now) this.#deliver();
      else this.#perform((effects) => this.core.tick(this.now, effects));
    }
    this.now = end;
  }

  /** Simulates a process pause. Packets queue up in the socket, and the timer runs first afterwards. */
  pause(ms: number): void {
    this.now += ms;
    this.#perform((effects) => this.core.tick(this.now, effects));
  }

  kinds(): string[] {
    return this.events.map(({ event }) => event.kind);
  }

  #deliver(): void {
    const due = this.#flying.filter((packet) => packet.at <= this.now).sort((a, b) => a.at - b.at);
    this.#flying = this.#flying.filter((packet) => packet.at > this.now);
    for (const packet of due) this.receive(packet.from, packet.bytes);
  }

  #perform(act: (effects: LivenessEffect[]) => void): void {
    const effects: LivenessEffect[] = [];
    act(effects);
    this.core.check();
    for (const effect of effects) {
      if (effect.kind === 'notify') {
        this.events.push({ at: this.now, event: effect.event });
        continue;
      }
      this.sent.push({ at: this.now, to: effect.to, bytes: effect.bytes });
      const answer = this.answer(effect.to, effect.bytes);
      if (answer !== undefined) {
        this.#flying.push({ at: this.now + answer.afterMs, from: effect.to, bytes: answer.bytes });
      }
    }
  }
}

function funknode(afterMs = 1): Harness['answer'] {
  return (_, bytes) => {
    const echo = echoOf(bytes);
    return echo === undefined ? undefined : { bytes: echo, afterMs };
  };
}

/** clusterfunk echoes the first two bytes of any packet. */
function clusterfunk(afterMs = 1): Harness['answer'] {
  return (_, bytes) => ({ bytes: bytes.slice(0, 2), afterMs });
}

describe('liveness: failure detection', () => {
  for (const [name, peer] of [
    ['a funknode', funknode()],
    ['a clusterfunk, which echoes two bytes of any packet,', clusterfunk()],
    ['a peer further away than the interval', funknode(400)],
    ['a clusterfunk further away than the interval', clusterfunk(400)],
  ] as const) {
    it(`${name} is probed every interval and causes no events`, () => {
      const bench = new Harness(peer);
      bench.watch();
      bench.run(30_000);
      assert.deepEqual(bench.events, []);
      assert.equal(bench.core.isAlive('n2'), true);
      assert.equal(bench.core.stats.dropped, 0);
      assert.ok(bench.sent.length >= 190 && bench.sent.length <= 220, `${bench.sent.length} probes in 30 s`);
      assert.ok(bench.core.stats.echoesReceived >= bench.sent.length - 7);
    });
  }

  it('a peer that is killed after a long healthy period is declared dead within 600 ms', () => {
    for (let offset = 0; offset < 150; offset += budget({ quick: 37, full: 7 })) {
      const bench = new Harness(funknode());
      bench.watch();
      bench.run(20_000 + offset);
      const killedAt = bench.now;
      bench.answer = () => undefined;
      bench.run(1_000);
      assert.deepEqual(bench.kinds(), ['dead']);
      const took = (bench.events[0]?.at ?? Number.NaN) - killedAt;
      assert.ok(took <= 600, `${took} ms`);
      assert.equal(bench.core.stats.alive, 0);
      assert.equal(bench.core.stats.deaths, 1);
    }
  });

  it('a peer that sends other traffic is probed every 4.5 s, and is dead within 700 ms of going silent', () => {
    for (let offset = 0; offset < 4_500; offset += budget({ quick: 1_069, full: 167 })) {
      const bench = new Harness(funknode());
      bench.watch();
      bench.run(2_000);
      const received = bench.sent.length;
      bench.runWhileHeard(20_000 + offset);
      assert.ok(bench.sent.length - received <= 6, `${bench.sent.length - received} probes in ${20_000 + offset} ms`);
      assert.ok(bench.sent.length - received >= 4, 'UDP must still be verified');
      const silentAt = bench.now;
      bench.answer = () => undefined;
      bench.run(1_500);
      assert.deepEqual(bench.kinds(), ['dead']);
      const took = (bench.events[0]?.at ?? Number.NaN) - silentAt;
      assert.ok(took <= 700, `${took} ms`);
    }
  });

  it('a peer that does not echo is declared dead, even if it sends other traffic', () => {
    const bench = new Harness(funknode());
    bench.watch();
    bench.run(2_000);
    bench.answer = () => undefined;
    bench.runWhileHeard(5_500);
    assert.deepEqual(bench.kinds(), ['dead']);
  });

  it('a peer that never responded is declared dead after the configured number of retries', () => {
    // Without a measured round trip, a probe counts as missed after 150 ms.
    const misses = [1, 3, 5].map((retries) => {
      const bench = new Harness(undefined, { retries });
      bench.watch();
      bench.run(5_000);
      assert.deepEqual(bench.kinds(), ['dead']);
      const diedAt = bench.events[0]?.at ?? Number.NaN;
      return bench.sent.filter(({ at }) => at + 150 <= diedAt).length;
    });
    assert.deepEqual(misses, [1, 3, 5]);
  });

  it('a dead peer is probed once a second, and is declared alive soon after it responds again', () => {
    const bench = new Harness();
    bench.watch();
    bench.run(1_000);
    const received = bench.sent.length;
    bench.run(10_000);
    const probes = bench.sent.length - received;
    assert.ok(probes >= 8 && probes <= 10, `${probes} probes in 10 s`);
    bench.answer = funknode();
    bench.run(1_000 + 2 * 150 + 5);
    assert.deepEqual(bench.kinds(), ['dead', 'alive']);
    assert.equal(bench.core.isAlive('n2'), true);
  });

  it('10% round-trip loss causes no false deaths, and 25% causes at most one in five minutes', () => {
    const minutes = budget({ quick: 5, full: 60 });
    const deaths = (oneIn: number): number => {
      const random = new SeededRandom(11);
      const bench = new Harness((to, bytes) => (randomBelow(random, oneIn) === 0 ? undefined : funknode()(to, bytes)));
      bench.watch();
      bench.run(minutes * 60_000);
      return bench.core.stats.deaths;
    };
    assert.equal(deaths(10), 0);
    const atQuarter = deaths(4);
    assert.ok(atQuarter <= minutes / 5, `${atQuarter} deaths`);
  });

  it('a peer that moves keeps its status and is probed only at its new address', () => {
    const bench = new Harness((to, bytes) => (to.port === 1 ? undefined : funknode()(to, bytes)));
    bench.watch('n2', { host: '10.0.0.2', port: 1 });
    bench.run(800);
    bench.watch('n2', { host: '10.0.0.2', port: 2 });
    const moved = bench.sent.length;
    bench.run(2_000);
    assert.deepEqual(bench.kinds(), ['dead', 'alive']);
    assert.ok(bench.sent.slice(moved).every(({ to }) => to.port === 2));
  });

  it('no probes are sent and no timer is set after unwatch', () => {
    const bench = new Harness(funknode());
    bench.watch();
    bench.run(500);
    bench.unwatch();
    const received = bench.sent.length;
    bench.unwatch();
    bench.runWhileHeard(5_000);
    assert.equal(bench.sent.length, received);
    assert.equal(bench.core.nextDeadline(), Number.POSITIVE_INFINITY);
    assert.equal(bench.core.isAlive('n2'), undefined);
  });

  it('an address that is no longer watched is treated like any other, once its last ID has gone or moved', () => {
    const bench = new Harness();
    const isEchoed = (): boolean => {
      const before = bench.sent.length;
      bench.receive(PEER, Buffer.from('Yo'));
      return bench.sent.length > before;
    };
    bench.watch('n2');
    bench.watch('n3');
    bench.run(1);
    bench.unwatch('n2');
    assert.equal(isEchoed(), false, 'two bytes from a watched address are a late echo');
    bench.unwatch('n3');
    assert.equal(isEchoed(), true);
    for (const { bytes } of bench.sent.slice(0, 2)) bench.receive(PEER, echoOf(bytes) ?? assert.fail());
    assert.deepEqual(bench.events.at(-1)?.event, { kind: 'dropped', reason: 'an echo from an unknown address' });
    assert.equal(bench.core.stats.echoesReceived, 0);
    bench.watch('n2');
    bench.watch('n2', UNKNOWN_PEER);
    assert.equal(isEchoed(), true);
  });

  it('IDs are reported exactly as given, even if two share an address', () => {
    const bench = new Harness();
    bench.watch('a node / with spaces');
    bench.watch('another');
    bench.run(800);
    assert.deepEqual(bench.events.map(({ event }) => (event.kind === 'dropped' ? '' : event.id)).sort(), [
      'a node / with spaces',
      'another',
    ]);
  });
});

describe('liveness: a pause of the local process', () => {
  it('causes no false deaths, regardless of its length, if the echoes are queued in the socket', () => {
    for (const pauseMs of [160, 400, 3_000, 60_000]) {
      const bench = new Harness(funknode());
      for (let i = 0; i < budget({ quick: 5, full: 50 }); i++)
        bench.watch(`n${i}`, { host: '10.0.0.2', port: 5_000 + i });
      bench.run(10_050);
      assert.equal(bench.sent.at(-1)?.at, bench.now, 'the echoes are on their way');
      bench.pause(pauseMs);
      bench.run(5_000);
      assert.deepEqual(bench.events, [], `after ${pauseMs} ms`);
    }
  });

  it('causes no false deaths if it happens repeatedly before the socket is read', () => {
    const bench = new Harness(funknode());
    bench.watch();
    bench.run(5_000);
    for (let i = 0; i < 30; i++) {
      for (let pauses = 0; pauses < 10; pauses++) bench.pause(500);
      bench.run(20);
    }
    assert.deepEqual(bench.events, []);
  });

  it('does not count a probe as missed while its echo waits in the socket', () => {
    const bench = new Harness(funknode(), { retries: 1 });
    bench.watch();
    bench.run(0);
    bench.pause(1_000);
    bench.run(100);
    assert.deepEqual(bench.events, []);
  });

  it('does not hide a peer that is really dead', () => {
    const bench = new Harness(funknode());
    bench.watch();
    bench.run(10_000);
    bench.answer = () => undefined;
    bench.pause(3_000);
    bench.run(1_000);
    assert.deepEqual(bench.kinds(), ['dead']);
  });
});

describe('liveness: forged and foreign packets', () => {
  it('an echo is accepted only from the watched address', () => {
    const bench = new Harness();
    bench.watch();
    for (let i = 0; i < 20; i++) {
      bench.run(50);
      const received = bench.sent.at(-1);
      if (received === undefined) continue;
      const echo = echoOf(received.bytes);
      assert.ok(echo !== undefined);
      bench.receive(UNKNOWN_PEER, echo);
      bench.receive({ host: PEER.host, port: PEER.port + 1 }, echo);
    }
    assert.equal(bench.core.isAlive('n2'), false);
    assert.equal(bench.core.stats.echoesReceived, 0);
  });

  it("a guessed echo with the peer's address is ignored", () => {
    const bench = new Harness();
    const random = new SeededRandom(3);
    bench.watch();
    for (let i = 0; i < 2_000; i++) {
      bench.run(1);
      const guess = Uint8Array.from({ length: 16 }, () => randomBelow(random, 256));
      guess.set([0xf1, 0x21], 2);
      bench.receive(PEER, guess);
    }
    assert.equal(bench.core.isAlive('n2'), false);
    assert.equal(bench.core.stats.dropped, 2_000);
  });

  it('a duplicated echo is counted only once', () => {
    const bench = new Harness();
    bench.watch();
    bench.run(1);
    const echo = echoOf(bench.sent[0]?.bytes ?? new Uint8Array());
    assert.ok(echo !== undefined);
    for (let i = 0; i < 10; i++) bench.receive(PEER, echo);
    assert.equal(bench.core.stats.echoesReceived, 1);
    bench.run(900);
    assert.equal(bench.core.isAlive('n2'), false);
  });

  it('two-byte echoes are accepted from clusterfunk, but not from a peer that has echoed a whole probe', () => {
    const bench = new Harness(funknode());
    bench.watch();
    bench.run(1_000);
    bench.answer = clusterfunk();
    bench.run(1_000);
    assert.equal(bench.core.isAlive('n2'), false);
  });

  it('no two probes are equal, and they depend on the secret', () => {
    const bench = new Harness(funknode());
    bench.watch('n2', { host: '10.0.0.2', port: 1 });
    bench.watch('n3', { host: '10.0.0.3', port: 1 });
    bench.run(60_000);
    const probes = new Set(bench.sent.map(({ bytes }) => Buffer.from(bytes).toString('hex')));
    assert.equal(probes.size, bench.sent.length);
    const other = new Liveness(DEFAULT_LIVENESS_CONFIG, new Uint8Array(32).fill(8));
    const effects: LivenessEffect[] = [];
    other.step({ kind: 'watch', id: 'n2', endpoint: PEER }, 1_000, effects);
    other.tick(1_000, effects);
    const [first] = effects;
    assert.ok(first?.kind === 'sendDatagram');
    assert.equal(probes.has(Buffer.from(first.bytes).toString('hex')), false);
  });

  it('peers beyond the limit are not watched, and this is reported', () => {
    const bench = new Harness(funknode(), { watchedMax: 2 });
    for (const port of [1, 2, 3]) bench.watch(`n${port}`, { host: '10.0.0.2', port });
    assert.equal(bench.core.stats.watched, 2);
    assert.deepEqual(bench.kinds(), ['dropped']);
  });
});

describe('liveness: the echo rule', () => {
  it('responds to clusterfunk with the two bytes that it sent', () => {
    const bench = new Harness();
    bench.receive(UNKNOWN_PEER, Buffer.from('Yo'));
    assert.deepEqual(
      bench.sent.map(({ to, bytes }) => [formatEndpoint(to), Buffer.from(bytes).toString()]),
      [['10.9.9.9:4242', 'Yo']],
    );
  });

  it('never sends more than it received, and ignores long and empty packets', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), (bytes) => {
        const echo = echoOf(bytes);
        if (echo === undefined) assert.ok(bytes.length === 0 || bytes.length > 32 || bytes.length === 16);
        else assert.equal(echo.length, bytes.length);
      }),
    );
    assert.equal(echoOf(new Uint8Array(0)), undefined);
    assert.equal(echoOf(new Uint8Array(33)), undefined);
    assert.deepEqual(echoOf(new Uint8Array(32)), new Uint8Array(32));
  });

  it('never echoes an echo, so two nodes with one socket each do not loop', () => {
    const a = new Harness();
    const b = new Harness();
    const atA: Endpoint = { host: '10.0.0.1', port: 7949 };
    const atB: Endpoint = { host: '10.0.0.2', port: 7949 };
    a.answer = (_, bytes) => void b.receive(atA, bytes) as undefined;
    b.answer = (_, bytes) => void a.receive(atB, bytes) as undefined;
    a.watch('b', atB);
    b.watch('a', atA);
    for (let i = 0; i < 100; i++) {
      a.run(50);
      b.run(50);
    }
    assert.deepEqual([a.events, b.events], [[], []]);
    assert.ok(a.sent.length < 80, `${a.sent.length} packets in 5 s`);
    // A late echo of a probe that has already been forgotten has no effect.
    const late = echoOf(a.sent[0]?.bytes ?? new Uint8Array());
    assert.ok(late !== undefined);
    const before = a.sent.length;
    a.receive(atB, late);
    assert.equal(a.sent.length, before);
  });

  it('ends a spoofed loop with an endpoint that echoes everything within a second', () => {
    const bench = new Harness(clusterfunk(0));
    bench.receive(UNKNOWN_PEER, Buffer.from('Yo'));
    bench.run(1);
    assert.equal(bench.sent.length, DEFAULT_LIVENESS_CONFIG.echoesPerSourceMax);
    const before = bench.sent.length;
    bench.run(60_000);
    assert.equal(bench.sent.length, before);
  });

  it('still echoes to a new source after a flood of spoofed sources', () => {
    const bench = new Harness();
    for (let i = 0; i < 50_000; i++) {
      bench.receive(
        { host: `10.${i >> 16}.${(i >> 8) & 255}.${i & 255}`, port: 1_024 + (i % 60_000) },
        Buffer.from('Yo'),
      );
    }
    const before = bench.sent.length;
    bench.receive(UNKNOWN_PEER, Buffer.from('Yo'));
    assert.equal(bench.sent.length, before + 1);
  });

  it('matches an IPv4 sender on a dual-stack socket to the watched peer', () => {
    const bench = new Harness();
    bench.watch();
    bench.run(1);
    const echo = echoOf(bench.sent[0]?.bytes ?? new Uint8Array());
    assert.ok(echo !== undefined);
    bench.receive({ host: `::FFFF:${PEER.host}`, port: PEER.port }, echo);
    assert.equal(bench.core.stats.echoesReceived, 1);
  });
});

describe('liveness: settings', () => {
  it('the defaults are valid, and all problems are reported together', () => {
    assert.deepEqual(validateLivenessConfig(DEFAULT_LIVENESS_CONFIG), []);
    const problems = validateLivenessConfig({
      ...DEFAULT_LIVENESS_CONFIG,
      intervalMs: 0,
      retries: 1.5,
      watchedMax: -1,
    });
    assert.equal(problems.length, 3);
  });

  it('the limits of each setting are accepted, and values beyond them are not', () => {
    const ranges: Record<keyof LivenessConfig, readonly [number, number]> = {
      intervalMs: [10, 60_000],
      retries: [1, 100],
      deadIntervalMs: [10, 600_000],
      deadlineFactor: [1, 100],
      deadlineMinMs: [1, 60_000],
      averageWeight: [0.001, 1],
      watchedMax: [1, 65_536],
      probesKeptMax: [1, 64],
      echoesPerSourceMax: [1, 65_535],
    };
    const problemsOf = (change: Partial<LivenessConfig>): string[] =>
      validateLivenessConfig({ ...DEFAULT_LIVENESS_CONFIG, intervalMs: 10, deadIntervalMs: 600_000, ...change });
    for (const [name, [low, high]] of Object.entries(ranges)) {
      for (const value of [low, high]) assert.deepEqual(problemsOf({ [name]: value }), []);
      for (const value of [low - 1, high + 1])
        assert.equal(problemsOf({ [name]: value })[0], `${name} is ${value}; it must be ${low} to ${high}`);
    }
    assert.deepEqual(problemsOf({ intervalMs: 21, deadIntervalMs: 20 }), [
      'deadIntervalMs is 20; it must be at least intervalMs (21)',
    ]);
  });

  it('the invariants hold and the verdicts alternate under any network conditions', async () => {
    await fc.assert(
      fc.property(fc.integer(), fc.double({ min: 0, max: 1, noNaN: true }), fc.nat(900), (seed, loss, delay) => {
        const random = new SeededRandom(seed);
        const bench = new Harness((to, bytes) => {
          if (random.next() < loss) return undefined;
          const peer = to.port % 2 === 0 ? funknode(random.next() * delay) : clusterfunk(random.next() * delay);
          return peer(to, bytes);
        });
        for (let port = 1; port <= 4; port++) bench.watch(`n${port}`, { host: '10.0.0.2', port });
        for (let i = 0; i < 5; i++) {
          bench.run(2_000);
          bench.pause(random.next() * 1_000);
        }
        const last = new Map<string, string>();
        for (const { event } of bench.events) {
          if (event.kind === 'dropped') continue;
          assert.equal(event.kind, last.get(event.id) === 'dead' ? 'alive' : 'dead');
          last.set(event.id, event.kind);
        }
      }),
      { numRuns: budget({ quick: 10, full: 60 }), seed: TEST_SEED },
    );
  });
});

describe('a peer that sends periodic messages', () => {
  it('is probed only rarely while they arrive, and is reported as dead after they stop', () => {
    const harness = new Harness((_, bytes) => ({ bytes: echoOf(bytes) as Uint8Array, afterMs: 1 }));
    harness.watch();
    harness.runWhileRenewing(100);
    assert.equal(harness.sent.length, 2, 'one probe per 27 s');
    harness.answer = () => undefined;
    harness.run(5_000);
    assert.equal(harness.core.isAlive('n2'), false);
    assert.ok(harness.sent.length <= 2 + 8, `${harness.sent.length} probes`);
  });

  it('is reported as dead if only its UDP port fails', () => {
    const harness = new Harness();
    harness.watch();
    harness.runWhileRenewing(55);
    assert.equal(harness.core.isAlive('n2'), false);
  });
});

describe('liveness: when probes are sent', () => {
  const times = ({ sent }: Harness): number[] => sent.map(({ at }) => at - 1_000);

  it('a silent peer is probed twice as often after a miss, and once a second when it is dead', () => {
    const bench = new Harness(funknode());
    bench.watch();
    bench.run(100);
    bench.answer = () => undefined;
    assert.equal(bench.core.suspectedAt, Number.NEGATIVE_INFINITY);
    bench.run(2_500);
    // The echo has earned one credit, so four misses are needed. Each counts after 10 ms.
    assert.deepEqual(times(bench), [0, 150, 225, 300, 375, 1_385, 2_395]);
    assert.deepEqual(bench.events, [{ at: 1_385, event: { kind: 'dead', id: 'n2' } }]);
    assert.equal(bench.core.suspectedAt, 1_375);
    assert.deepEqual(bench.core.stats, {
      watched: 1,
      alive: 0,
      checksSent: 7,
      echoesReceived: 1,
      deaths: 1,
      dropped: 0,
    });
    bench.watch();
    bench.run(1);
    assert.equal(bench.sent.length, 7, 'watching the same address again changes nothing');
    bench.watch('n2', UNKNOWN_PEER);
    bench.run(1_000);
    assert.deepEqual(times(bench).slice(7), [2_601], 'a new address is probed at once');
    bench.watch('n3');
    bench.core.step({ kind: 'clear' }, bench.now, []);
    assert.deepEqual([bench.core.stats.watched, bench.core.stats.alive], [0, 0]);
  });

  it('a probe is missed after five average round trips', () => {
    const bench = new Harness(funknode(10), { retries: 1, averageWeight: 0.25 });
    bench.watch();
    bench.run(100);
    bench.answer = funknode(18);
    bench.run(150);
    bench.answer = () => undefined;
    bench.run(200);
    // The average is 12 ms, so the probes at 300 and 375 ms are missed after 60 ms each.
    assert.deepEqual(bench.events, [{ at: 1_435, event: { kind: 'dead', id: 'n2' } }]);
  });

  it("a peer's periodic messages set the pace, and stop postponing probes once one is missed", () => {
    const bench = new Harness();
    bench.core.step({ kind: 'watch', id: 'n2', endpoint: PEER, expectedMs: 900 }, bench.now, []);
    bench.run(1_350);
    bench.runWhileRenewing(2);
    assert.deepEqual(times(bench), [900, 1_350, 1_800]);
    assert.deepEqual(bench.events, [{ at: 3_250, event: { kind: 'dead', id: 'n2' } }]);
  });

  it('each source gets a limited number of echoes per second, and each dropped packet has a reason', () => {
    const bench = new Harness(undefined, { echoesPerSourceMax: 2 });
    for (const waitMs of [0, 0, 999, 1]) {
      bench.run(waitMs);
      bench.receive(UNKNOWN_PEER, Buffer.from('Yo'));
    }
    for (const length of [0, 33]) bench.receive(PEER, new Uint8Array(length));
    assert.deepEqual(times(bench), [0, 0, 1_000]);
    assert.deepEqual(
      bench.events.map(({ event }) => event.kind === 'dropped' && event.reason),
      ['too many probes from one source', 'an empty packet', 'a packet that is too long to echo'],
    );
  });
});
