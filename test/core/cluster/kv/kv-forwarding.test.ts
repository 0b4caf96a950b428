/** Tests the exchange of requests and responses between a forwarding node and the leader, without a cluster. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ByteReader, ByteWriter, utf8 } from '../../../../src/base/bytes.ts';
import { KvForwarding } from '../../../../src/core/cluster/kv/kv-forwarding.ts';
import type { KvReads } from '../../../../src/core/cluster/kv/kv-reads.ts';
import { KeptResponses, PulledResponses } from '../../../../src/core/cluster/kv/large-responses.ts';
import type { MonotonicReads } from '../../../../src/core/cluster/kv/monotonic-reads.ts';
import { PendingRequests } from '../../../../src/core/cluster/kv/pending-requests.ts';
import type { MemberId } from '../../../../src/model/ids.ts';
import { type ForwardedResponse, readResponse, writeResponse } from '../../../../src/wire/kv/reply.ts';
import { PEER_FRAME_BYTES_MAX, type PeerMessage } from '../../../../src/wire/peer/peer-message.ts';
import { LinkBacklogs } from '../../../../src/core/cluster/peers/link-backlogs.ts';
import { fakeContext, stub } from '../fake-context.ts';

const PEER = 'peer' as MemberId;
const MIB = 1024 * 1024;

function recordingContext(): { readonly context: ReturnType<typeof fakeContext>; readonly sent: PeerMessage[] } {
  const sent: PeerMessage[] = [];
  const router = {
    send: (_to: MemberId, message: PeerMessage): void => void sent.push(message),
    periodicMode: () => undefined,
  };
  return {
    context: fakeContext({
      router,
      ownMember: { replica: { backlog: { wasSlow: () => false }, links: new LinkBacklogs() } },
    }),
    sent,
  };
}

function deleted(value: Uint8Array): ForwardedResponse {
  const prevs = [{ key: utf8('a'), value, createRevision: 2, modRevision: 2, version: 1 }];
  return { kind: 'done', revision: 3, result: { kind: 'delete', deleted: 1, prevs } };
}

describe('a forwarding node', () => {
  it('sends a request at once when the earlier ones were answered in one message, or timed out', () => {
    const { context, sent } = recordingContext();
    const reads = stub<KvReads>({ canServeLocally: () => false });
    const monotonic = stub<MonotonicReads>({ respond: () => undefined });
    const forwarding = new KvForwarding(context, new PendingRequests(context), reads, monotonic);
    const forward = (now: number): number[] => {
      const request = { kind: 'item', item: utf8('x') } as const;
      forwarding.forward({ caller: { kind: 'nobody' }, request, hops: 0, deadline: now + 1_000 }, PEER, now, []);
      forwarding.flush(now, []);
      return sent
        .splice(0)
        .flatMap((message) => (message.kind === 'kvRequests' ? message.requests.map(({ id }) => id) : []));
    };
    for (let now = 0; now < 50_000; now += 10_000) {
      const ids = [...forward(now), ...forward(now)];
      assert.equal(ids.length, 2);
      const answers = ids.map((id) => ({ id, response: deleted(utf8('v')) }));
      if (now === 20_000) forwarding.tick(now + 5_000, []);
      else forwarding.onResponses(PEER, answers, now);
    }
  });

  it('can read a response whose reason exceeded the limit', () => {
    const reason = 'é'.repeat(400);
    const answers: ForwardedResponse[] = [
      { kind: 'refused', code: 'BUSY', reason },
      { kind: 'unknown', reason },
      { kind: 'unknown', reason, isCommitted: true },
      { kind: 'refused', code: 'INVALID', reason },
    ];
    for (const response of answers) {
      const out = new ByteWriter(16);
      writeResponse(out, response);
      const expected = JSON.stringify(response).replace(reason, `${'é'.repeat(254)}...`);
      assert.equal(JSON.stringify(readResponse(new ByteReader(out.finish()))), expected);
    }
  });
});

describe('a response that is pulled', () => {
  function link(): { kept: KeptResponses; pulled: PulledResponses; deliver: () => void } {
    const { context, sent } = recordingContext();
    const kept = new KeptResponses(context);
    const pulled = new PulledResponses(context);
    const deliver = (): void => {
      for (let message = sent.shift(); message !== undefined; message = sent.shift()) {
        if (message.kind === 'kvResponsePull') kept.onPull(PEER, message, 0, []);
        if (message.kind !== 'kvResponsePart') continue;
        assert(message.bytes.length < PEER_FRAME_BYTES_MAX);
        pulled.onPart(PEER, message, 0, []);
      }
    };
    return { kept, pulled, deliver };
  }
  const offer = (kept: KeptResponses, id: number, bytes: number, response = deleted(utf8('v'))): boolean =>
    kept.offer(PEER, { id, response, bytes, release: () => undefined }, []);

  it('arrives whole even if one value is larger than a frame', () => {
    const { kept, pulled, deliver } = link();
    const value = Buffer.alloc(PEER_FRAME_BYTES_MAX + 3 * MIB, 'abcdefg');
    const received: (ForwardedResponse | undefined)[] = [];
    offer(kept, 1, value.length, deleted(value));
    pulled.add(PEER, { id: 1, done: (response) => received.push(response) }, 0, []);
    deliver();
    const [response] = received;
    assert(response?.kind === 'done' && response.result.kind === 'delete');
    assert(value.equals(response.result.prevs[0]?.value ?? new Uint8Array()));
    assert.equal(kept.hasAnyFor(PEER), false);
  });

  it('is released at once if its request has timed out', () => {
    const { kept, deliver } = link();
    offer(kept, 1, MIB);
    deliver();
    assert.equal(kept.hasAnyFor(PEER), false);
  });

  it('has room beside a huge one if it is of ordinary size', () => {
    const { kept } = link();
    assert.deepEqual([offer(kept, 1, 900 * MIB), offer(kept, 2, MIB), offer(kept, 3, 5 * MIB)], [true, true, false]);
  });
});
