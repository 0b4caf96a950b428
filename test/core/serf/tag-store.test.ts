/** Tests the limits on fetching tags: concurrency, request rate, retry delay and response rate. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SeededRandom } from '../../../src/base/random.ts';
import { TAG_SET } from '../../../src/model/gossip/tags.ts';
import type { SerfEvent } from '../../../src/core/serf/messages.ts';
import { TagStore } from '../../../src/core/serf/tag-store.ts';
import type { TagSources } from '../../../src/core/serf/tag-fetcher.ts';
import type { SwimRequest } from '../../../src/core/swim/messages.ts';
import {
  decodeTagSetMessage,
  computeTagDigest,
  encodeTagSetMessage,
  type TagSetResponse,
} from '../../../src/wire/serf/tag-set.ts';
import { encodeTags } from '../../../src/wire/serf/tags.ts';

const SET = new Map(Array.from({ length: 30 }, (_, i) => [`tag-${i}`, 'v'.repeat(40)]));
const BYTES = encodeTags(SET);
const DIGEST = computeTagDigest(BYTES).text;
const NAMED = new Map([[TAG_SET, DIGEST]]);

interface FetchRequest {
  readonly request: SwimRequest;
  readonly port: number;
  readonly at: number;
}

/** A tag store whose requests are answered by the test. Time advances from one deadline to the next. */
class Harness {
  now = 0;
  readonly asked: FetchRequest[] = [];
  readonly events: SerfEvent[] = [];
  readonly changed: string[] = [];
  readonly desk: TagStore;
  sources: TagSources | undefined = { owner: { host: '10.0.0.1', port: 1 }, others: [{ host: '10.0.0.2', port: 2 }] };

  constructor() {
    this.desk = new TagStore({
      selfName: 'self',
      bytesMax: 65_536,
      heldBytesMax: 1_000_000,
      random: new SeededRandom(1),
      timeoutMs: 10_000,
      sources: () => this.sources,
      request: (to, request) => this.asked.push({ request, port: to.port, at: this.now }),
      changed: (node) => this.changed.push(node),
      notify: (event) => this.events.push(event),
    });
  }

  run(forMs: number): void {
    const until = this.now + forMs;
    this.desk.pump(this.now);
    for (let next = this.desk.nextDeadline(); next <= until; next = this.desk.nextDeadline()) {
      this.now = Math.max(this.now, next);
      this.desk.pump(this.now);
      this.desk.check();
    }
    this.now = until;
  }

  fail(): void {
    for (const { request } of this.asked.slice(this.#answered)) request.client.onFailed('refused', this.now);
    this.#answered = this.asked.length;
  }
  #answered = 0;
}

function answerOf(bytes: Uint8Array | undefined): TagSetResponse {
  const answer = bytes === undefined ? undefined : decodeTagSetMessage(bytes);
  assert.ok(answer?.kind === 'tagSetResponse');
  return answer;
}

describe('fetching tag sets', () => {
  it('is limited to eight concurrent requests and 100 per second', () => {
    const bench = new Harness();
    for (let i = 0; i < 500; i++) bench.desk.read(`n${i}`, NAMED, undefined);
    bench.run(2_000);
    assert.equal(bench.asked.length, 8, 'no more while none is answered');
    bench.asked.splice(0);
    const begun: number[] = [];
    const set = encodeTagSetMessage({ kind: 'tagSetResponse', digest: DIGEST, set: BYTES });
    const many = new Harness();
    for (let i = 0; i < 300; i++) many.desk.read(`n${i}`, NAMED, undefined);
    for (let ms = 0; ms < 2_000; ms++) {
      many.run(1);
      for (const { request, at } of many.asked.splice(0)) {
        begun.push(at);
        request.client.onResponse(set, many.now);
      }
    }
    assert.ok(begun.length >= 180 && begun.length <= 201, `${begun.length} in two seconds`);
    assert.ok(begun.every((at, i) => i === 0 || at - (begun[i - 1] as number) >= 10));
    assert.equal(many.changed.length, begun.length);
  });

  it('retries with back-off, alternating between the owner and other nodes', () => {
    const bench = new Harness();
    bench.desk.read('n1', NAMED, undefined);
    for (let i = 0; i < 400; i++) {
      bench.run(1_000);
      bench.fail();
    }
    const pauses = bench.asked.slice(1).map(({ at }, i) => at - (bench.asked[i] as FetchRequest).at);
    assert.ok(pauses[0] !== undefined && pauses[0] <= 2_000, 'at first soon');
    assert.ok(pauses.at(-1) !== undefined && (pauses.at(-1) as number) >= 15_000 && Math.max(...pauses) <= 47_000);
    assert.deepEqual(new Set(bench.asked.map(({ port }, i) => `${i % 2} ${port}`)), new Set(['0 1', '1 2']));
    assert.equal(bench.desk.stats.failed, bench.asked.length);
    const told = bench.events.filter(({ kind }) => kind === 'tagsMissing').length;
    assert.ok(told >= 5 && told <= 14, `${told} warnings in 400 s`);
  });

  it('stops when no member references the set, or a different set is referenced', () => {
    const bench = new Harness();
    bench.desk.read('n1', NAMED, undefined);
    bench.run(1_000);
    bench.desk.onGone('n1');
    bench.fail();
    bench.run(60_000);
    assert.equal(bench.asked.length, 1);
    // A late response is not mistaken for the set that is currently referenced.
    bench.desk.read('n2', NAMED, undefined);
    bench.run(1_000);
    bench.desk.read('n2', new Map([[TAG_SET, computeTagDigest(encodeTags(new Map([['a', 'x']]))).text]]), new Map());
    const late = bench.asked.at(-1) as FetchRequest;
    late.request.client.onResponse(
      encodeTagSetMessage({ kind: 'tagSetResponse', digest: DIGEST, set: BYTES }),
      bench.now,
    );
    assert.deepEqual(bench.changed, []);
    bench.desk.pump(bench.now);
    bench.desk.check();
  });

  it('is skipped if the member that references the set is not a funknode', () => {
    const bench = new Harness();
    bench.sources = undefined;
    assert.equal(bench.desk.read('agent', NAMED, undefined).isComplete, false);
    bench.run(100_000);
    assert.equal(bench.asked.length, 0);
  });
});

describe('serving tag sets', () => {
  const ask = (node: string, digest = DIGEST): Uint8Array =>
    encodeTagSetMessage({ kind: 'tagSetRequest', node, digest });

  it("returns the node's own or a cached set that matches the requested digest", () => {
    const { desk } = new Harness();
    desk.setOwn(SET);
    assert.deepEqual(answerOf(desk.respond(ask('self'), 0)).set, BYTES);
    assert.equal(answerOf(desk.respond(ask('n1'), 0)).set, undefined);
    assert.equal(answerOf(desk.respond(ask('self', '1:1:aaaaaaaaaaaaaaaaaaaaaa'), 0)).set, undefined);
    for (const bytes of [new Uint8Array(0), Uint8Array.of(0xf1), Uint8Array.of(0xf1, 0xc1), Uint8Array.of(3, 0x80)])
      assert.equal(desk.respond(bytes, 0), undefined);
  });

  it('is limited to 200 responses per second, after which requesters can try another node', () => {
    const { desk } = new Harness();
    desk.setOwn(SET);
    const given = (now: number): number =>
      Array.from({ length: 300 }, () => answerOf(desk.respond(ask('self'), now)).set).filter((set) => set !== undefined)
        .length;
    assert.deepEqual([given(0), given(999), given(1_000)], [200, 0, 200]);
    assert.equal(desk.stats.answered, 400);
  });
});
