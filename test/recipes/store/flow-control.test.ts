/** Tests the order in which requests are sent, and the bounds on those in flight. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  type FlowCall,
  FlowControl,
  type Permit,
  REQUESTS_MAX,
  WINDOW_BYTES_MAX,
} from '../../../src/recipes/store/flow-control.ts';

const MB = 1_000_000;

class Flows {
  now = 0;
  readonly control: FlowControl<FlowCall> = new FlowControl(() => this.now);

  add(count: number, key: (at: number) => string, bytes = 10): void {
    for (let at = 0; at < count; at++) this.control.enqueue({ key: key(at), bytes });
  }

  /** Starts all requests that can be sent. */
  start(): Permit<FlowCall>[] {
    const started: Permit<FlowCall>[] = [];
    for (let permit = this.control.next(); permit !== undefined; permit = this.control.next()) started.push(permit);
    return started;
  }

  /** Starts all requests that can be sent, completes them after `ms`, and returns their number. */
  round(ms: number): number {
    const started = this.start();
    this.now += ms;
    for (const permit of started) permit.release();
    return started.length;
  }
}

const keysOf = (permits: readonly Permit<FlowCall>[]): unknown[] => permits.map(({ calls }) => calls[0]?.key);

describe('flow control', () => {
  it('lets a read pass writes that have filled their window', () => {
    const flows = new Flows();
    for (let at = 0; at < 400; at++)
      flows.control.enqueue({ key: `n/.k${'a'.repeat(at)}/x/`, bytes: 3_000, isWrite: true });
    assert.ok(flows.start().length < 400);
    assert.notEqual(flows.control.admit({ key: 'n/.lock/a/', bytes: 10 }), undefined);
  });

  it('sends the calls of a flow in order, and lets flows and groups take turns', () => {
    const flows = new Flows();
    flows.add(3, (at) => `n/.queue/a/items/${at}/x`);
    flows.add(1, () => 'n/.queue/b/items/0');
    flows.add(2, (at) => `n/.lock/${at}/`);
    assert.deepEqual(keysOf(flows.start()), [
      'n/.queue/a/items/0/x',
      'n/.lock/0/',
      'n/.queue/b/items/0',
      'n/.lock/1/',
      'n/.queue/a/items/1/x',
      'n/.queue/a/items/2/x',
    ]);
  });

  it('keeps requests in reserve for idle flows, and for other groups', () => {
    const flows = new Flows();
    flows.add(1_000, () => 'n/.queue/busy/');
    assert.equal(flows.start().length, REQUESTS_MAX);
    flows.add(1_000, (at) => `n/.queue/${at}/`);
    assert.equal(flows.start().length, REQUESTS_MAX);
    for (const key of ['n/.queue/late/', 'n/.lock/a/']) flows.add(1, () => key);
    assert.deepEqual(keysOf(flows.start()), ['n/.lock/a/']);
  });

  it('sends more bytes at a time while responses are fast, and lets small calls pass large ones', () => {
    const flows = new Flows();
    flows.add(1_000, (at) => `n/.queue/a/items/${at}`, MB);
    const rounds = (ms: number): number[] => Array.from({ length: 8 }, () => flows.round(ms));
    const fast = rounds(10);
    assert.deepEqual([fast[0], fast.at(-1)], [1, Math.ceil(WINDOW_BYTES_MAX / MB)]);
    assert.equal(rounds(1_000).at(-1), 1);
    flows.add(1, () => 'n/.queue/a/taken/0');
    assert.equal(flows.start().length, 2);
  });

  it('expects large responses after it has received one', () => {
    const flows = new Flows();
    const call = { key: 'n/large', bytes: 10 };
    flows.control.enqueue(call);
    const permit = flows.control.next();
    permit?.received(call, MB);
    permit?.release();
    flows.add(10, () => call.key);
    assert.equal(flows.start().length, 1);
  });
});
