/** Tests when refused packets and connections prove that a member's process has exited, and when they do not. */
import assert from 'node:assert/strict';
import test from 'node:test';
import type { SwimConfig } from '../../../src/core/swim/config.ts';
import type { SwimEffect } from '../../../src/core/swim/messages.ts';
import type { StreamId } from '../../../src/model/ids.ts';
import { encodePing } from '../../../src/wire/memberlist/messages.ts';
import { alive, SwimHarness, dead } from './harness.ts';

type AskPort = Extract<SwimEffect, { kind: 'tryPort' }>;

class RefusalBench extends SwimHarness {
  #neighborStream: StreamId | undefined;

  constructor(settings: Partial<SwimConfig> = {}) {
    super({ pushPullIntervalMs: 0, ...settings });
  }

  /** Adds the funknode members n2 to n5, of which n5 is the first, and so remains this node's neighbor. */
  withFunknodes(): this {
    this.delegate.funknodes.add('n5');
    this.hear(alive(5, 1));
    this.#neighborStream = this.dialled()[0]?.stream;
    this.withMembers(5);
    for (const n of [2, 3, 4]) this.delegate.funknodes.add(`n${n}`);
    return this;
  }

  loseNeighbor(): void {
    const stream = this.#neighborStream ?? assert.fail();
    this.step({ kind: 'streamOpened', stream });
    this.step({ kind: 'streamClosed', stream, error: undefined });
  }

  asked(): AskPort[] {
    return this.effects.filter((effect) => effect.kind === 'tryPort');
  }

  /** Completes the most recent port check. */
  respond(isRefused: boolean): void {
    const last = this.asked().at(-1);
    assert.ok(last !== undefined, 'a port was asked');
    this.step({ kind: 'portTried', sequence: last.sequence, isRefused });
  }

  /** Simulates n5 opening its neighbor stream to this node and then exiting. */
  losePredecessor(): void {
    const stream = this.accept();
    const source = { sourceAddress: undefined, sourcePort: 0, sourceNode: 'n5' };
    this.step({
      kind: 'streamBytes',
      stream,
      bytes: encodePing({ kind: 'ping', node: 'n1', sequence: 1, isHeld: true, ...source }),
    });
    assert.ok(!this.isClosed(stream));
    this.step({ kind: 'streamClosed', stream, error: undefined });
  }

  /** Returns the targets of the indirect pings that this node sent to confirm a refused port. */
  requests(): string[] {
    return this.sentOf('indirectPing').flatMap(({ message }) => (message.isRefused === true ? [message.node] : []));
  }
}

test('a member whose port refuses connections for a second is checked by other members', () => {
  const bench = new RefusalBench().withFunknodes();
  bench.loseNeighbor();
  bench.advance(990);
  assert.deepEqual(bench.asked(), [], 'it may start again');
  bench.advance(20);
  assert.deepEqual(
    bench.asked().map(({ to, bytes }) => [to.host, bytes]),
    [['10.0.0.5', undefined]],
    'only TCP must be refused',
  );
  assert.deepEqual(bench.requests(), []);
  bench.respond(true);
  assert.deepEqual(bench.requests(), ['n5', 'n5', 'n5']);
  assert.equal(bench.stateOf(5), 'alive@1', 'one witness is not enough');
});

test('a helper that is also refused declares the member dead and notifies all members', () => {
  const bench = new RefusalBench().withFunknodes();
  bench.hear({
    kind: 'indirectPing',
    sequence: 7,
    node: 'n5',
    target: Uint8Array.of(10, 0, 0, 5),
    port: 7946,
    nack: false,
    isRefused: true,
    sourceAddress: Uint8Array.of(10, 0, 0, 2),
    sourcePort: 7946,
    sourceNode: 'n2',
  });
  bench.respond(true);
  assert.equal(bench.stateOf(5), 'dead@1');
  bench.advance(0);
  const told = new Set(bench.sentOf('dead').map(({ to, message }) => `${to} ${message.node}`));
  told.delete('10.0.0.5 n5');
  assert.deepEqual([...told].sort(), ['10.0.0.2 n5', '10.0.0.3 n5', '10.0.0.4 n5']);
});

test('a process that restarts within the second is not reported', () => {
  const bench = new RefusalBench().withFunknodes();
  bench.loseNeighbor();
  bench.advance(1_010);
  const [last] = bench.asked();
  bench.hear({ kind: 'ack', sequence: last?.sequence ?? 0, payload: undefined });
  bench.respond(false);
  bench.advance(500);
  assert.deepEqual(bench.requests(), []);
  assert.notEqual(bench.stateOf(5), 'dead@1');
});

test('an ack relayed by another member cancels the check, because only this node is refused', () => {
  const bench = new RefusalBench().withFunknodes();
  bench.loseNeighbor();
  bench.advance(1_010);
  bench.respond(true);
  const [request] = bench.sentOf('indirectPing').filter(({ message }) => message.isRefused === true);
  bench.forget();
  bench.hear({ kind: 'ack', sequence: request?.message.sequence ?? 0, payload: undefined });
  bench.advance(400);
  assert.deepEqual(bench.asked(), []);
  assert.deepEqual(bench.requests(), []);
});

test('after three unanswered port checks, the decision is left to normal suspicion', () => {
  const bench = new RefusalBench().withFunknodes();
  bench.loseNeighbor();
  bench.advance(1_000);
  for (let tries = 0; tries < 3; tries++) bench.respond(false);
  assert.equal(bench.asked().length, 3);
  bench.advance(2_000);
  assert.deepEqual(bench.requests(), []);
  assert.notEqual(bench.stateOf(5), 'dead@1');
});

test('a member that has moved to another port in the meantime is not checked again', () => {
  const bench = new RefusalBench().withFunknodes();
  bench.delegate.reclaims = () => true;
  bench.loseNeighbor();
  bench.hear(alive(5, 2, { port: 8000 }));
  bench.forget();
  bench.advance(1_100);
  assert.deepEqual(bench.asked(), []);
  assert.equal(bench.stateOf(5), 'alive@2');
});

test('an update that the member sent before it exited does not cancel the check', () => {
  const bench = new RefusalBench().withFunknodes();
  bench.loseNeighbor();
  bench.hear(alive(5, 2, { meta: Uint8Array.of(55) }));
  bench.advance(1_010);
  bench.respond(true);
  assert.deepEqual(bench.requests(), ['n5', 'n5', 'n5']);
});

test('a neighbor that is unreachable over TCP is not dialed repeatedly', () => {
  const bench = new RefusalBench();
  bench.delegate.funknodes.add('n2');
  bench.hear(alive(2, 1));
  for (let tenths = 0; tenths < 400; tenths++) {
    bench.advance(100);
    // The neighbor acks every ping.
    const pings = [
      ...bench.sentOf('ping').map(({ message }) => message.sequence),
      ...bench.asked().map(({ sequence }) => sequence),
    ];
    for (const sequence of pings) bench.hear({ kind: 'ack', sequence, payload: undefined });
    bench.effects = bench.effects.filter(({ kind }) => kind === 'openStream');
  }
  assert.equal(bench.dialled().length, 1);
});

test('a process that claims the name from another port delays the verdict', () => {
  const bench = new RefusalBench().withFunknodes();
  bench.loseNeighbor();
  bench.advance(800);
  bench.hear(alive(5, 1, { port: 8000 }));
  bench.forget();
  bench.advance(300);
  assert.deepEqual(bench.asked(), []);
});

test('a node keeps one idle stream to the next funknode by name, and picks again when the membership changes', () => {
  const bench = new RefusalBench();
  bench.delegate.funknodes.add('n3').add('n4');
  for (const n of [2, 4]) bench.hear(alive(n, 1));
  assert.deepEqual(
    bench.dialled().map(({ to }) => to),
    ['10.0.0.4'],
    'n2 is a Serf agent',
  );
  const [first] = bench.dialled();
  assert.ok(first !== undefined);
  bench.step({ kind: 'streamOpened', stream: first.stream });
  assert.ok(bench.effects.some((effect) => effect.kind === 'holdStream' && effect.stream === first.stream));
  bench.forget();
  bench.hear(alive(3, 1));
  assert.ok(bench.isClosed(first.stream));
  assert.deepEqual(
    bench.dialled().map(({ to }) => to),
    ['10.0.0.3'],
  );
  bench.forget();
  bench.hear(dead(3, 1, 'n3'));
  assert.deepEqual(
    bench.dialled().map(({ to }) => to),
    ['10.0.0.4'],
  );
});

test('a neighbor that closes the stream immediately is not dialed again', () => {
  const bench = new RefusalBench();
  bench.delegate.funknodes.add('n2');
  bench.hear(alive(2, 1));
  const [first] = bench.dialled();
  assert.ok(first !== undefined);
  bench.step({ kind: 'streamOpened', stream: first.stream });
  bench.step({ kind: 'streamClosed', stream: first.stream, error: undefined });
  const [ping] = bench.sentOf('ping');
  bench.forget();
  bench.hear({ kind: 'ack', sequence: ping?.message.sequence ?? 0, payload: undefined });
  bench.advance(900);
  assert.deepEqual(bench.dialled(), []);
});

test('a refusal time of 0 disables detection by refused connections', () => {
  const bench = new RefusalBench({ refusalMs: 0 }).withFunknodes();
  assert.deepEqual(bench.dialled(), []);
  bench.losePredecessor();
  bench.advance(1_100);
  assert.deepEqual(bench.asked(), []);
});

test('a member that has never accepted a connection must refuse UDP too, because a firewall may reject TCP', () => {
  const bench = new RefusalBench();
  bench.delegate.funknodes.add('n2');
  bench.hear(alive(2, 1));
  const stream = bench.dialled().at(-1)?.stream ?? assert.fail();
  bench.step({ kind: 'streamClosed', stream, error: 'connection refused' });
  assert.notEqual(bench.asked()[0]?.bytes, undefined);
});

test('so must a member that closes a connection that it has opened itself', () => {
  const bench = new RefusalBench().withFunknodes();
  bench.losePredecessor();
  assert.notEqual(bench.asked()[0]?.bytes, undefined);
});
