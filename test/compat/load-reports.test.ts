/** Pins each encoding of a load report. The bytes come from the encoders of 0.5.0, and must never be regenerated. */
// Command: npm test
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { serviceDefinition } from '../../src/api/management/service-definition.ts';
import type { NodeDefinition } from '../../src/gen/funk/v1/Node.ts';
import type { OwnershipDefinition } from '../../src/gen/funk/v1/Ownership.ts';
import { decodePeerFrame, encodePeerFrame } from '../../src/wire/peer/peer-message.ts';

it('ReportLoad carries a list of loads, as in 0.5.0', () => {
  const hex = '0a0b080011000000000000f03f0a0b08111100000000000004400a0c088f4e11000000a2941a6d42';
  const loads = [
    { shard: 0, load: 1 },
    { shard: 17, load: 2.5 },
    { shard: 9_999, load: 1e12 },
  ];
  const { ReportLoad } = serviceDefinition<Pick<NodeDefinition, 'ReportLoad'>>('funk.v1.Node');
  assert.deepEqual(ReportLoad.requestDeserialize(Buffer.from(hex, 'hex')).loads, loads);
  // Like other proto3 encoders, the current one omits shard 0, which is the default value.
  assert.equal(ReportLoad.requestSerialize({ loads }).toString('hex'), hex.replace(/^0a0b0800/, '0a09'));
});

it('Own carries a map of loads, as in 0.5.0', () => {
  const hex = '22280a0b080011000000000000f03f0a0b08111100000000000004400a0c088f4e11000000a2941a6d42';
  const loads = { 0: 1, 17: 2.5, 9999: 1e12 };
  const { Own } = serviceDefinition<Pick<OwnershipDefinition, 'Own'>>('funk.v1.Ownership');
  assert.deepEqual(Own.requestDeserialize(Buffer.from(hex, 'hex')).load?.loads, loads);
  assert.equal(Own.requestSerialize({ load: { loads } }).toString('hex'), hex);
});

it('nodes send and relay load reports as in 0.5.0', () => {
  const envelope = '01001261403030303030303030303030303030303112624030303030303030303030303030303032';
  const report = '904e88270300003ff000000000000000114004000000000000270f426d1a94a2000000';
  const origins = [
    ['1600', undefined],
    ['1612634030303030303030303030303030303033', 'c@0000000000000003'],
  ] as const;
  for (const [header, relayFor] of origins) {
    const hex = envelope + header + report;
    const frame = decodePeerFrame(Buffer.from(hex, 'hex'));
    assert.ok(frame?.message.kind === 'load');
    assert.equal(frame.message.relayFor, relayFor);
    const { shardCount, spanMs, shards, loads } = frame.message.report;
    assert.deepEqual([shardCount, spanMs, [...shards], [...loads]], [10_000, 5_000, [0, 17, 9_999], [1, 2.5, 1e12]]);
    assert.equal(Buffer.from(encodePeerFrame(frame)).toString('hex'), hex);
  }
});
