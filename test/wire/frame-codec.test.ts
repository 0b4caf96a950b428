import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterId, MemberId } from '../../src/model/ids.ts';
import { tryDecode } from '../../src/wire/decoded.ts';
import { FrameCodec } from '../../src/wire/peer/frame-codec.ts';
import { decodePeerFrame, encodePeerFrame, type PeerFrame } from '../../src/wire/peer/peer-message.ts';

/** Builds a sample frame. The IDs differ only in their first character, so they all have the same hash. */
function sampleFrame(i: number): PeerFrame {
  return {
    clusterId: i % 7 === 6 ? undefined : (`${(i >> 2) % 2}${'c'.repeat(21)}` as ClusterId),
    from: `${(i >> 3) % 3}@0123456789abcdef` as MemberId,
    to: `${i % 2}@fedcba9876543210` as MemberId,
    message: { kind: 'raft', bytes: new Uint8Array(i * 37).fill(i) },
  };
}

describe('a frame codec that caches envelopes', () => {
  it('matches the uncached codec, and does not modify earlier frames', () => {
    const codec = new FrameCodec();
    const frames = Array.from({ length: 200 }, (_, i) => sampleFrame(i));
    const written = frames.map((frame) => codec.encode(frame));
    assert.deepEqual(written, frames.map(encodePeerFrame));
    assert.deepEqual(
      written.map((bytes) => codec.decode(bytes)),
      frames,
    );
  });

  it('does not mistake a modified or truncated frame for a cached one', () => {
    const codec = new FrameCodec();
    const whole = encodePeerFrame(sampleFrame(1));
    for (const [at, byte] of whole.entries())
      for (const bytes of [whole.slice(0, at), whole.with(at, byte ^ 1), whole.with(at, 0x20)]) {
        codec.decode(whole);
        assert.deepEqual(
          tryDecode(() => codec.decode(bytes)),
          tryDecode(() => decodePeerFrame(bytes)),
        );
      }
  });
});
