/**
 * Tests that our service definitions use the same wire format as those from `@grpc/proto-loader`, which other clients
 * use.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { ServiceDefinition } from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { loadProtos, NODE_SERVICE } from '../../../src/api/management/protos.ts';
import { ROOT } from '../../tools/source-tree.ts';

const FILES = ['clusterfunk/management.proto', 'clusterfunk/cluster.proto', 'funk/v1/node.proto', 'funk/v1/kv.proto'];
const loaded = loadSync([...FILES, 'funk/v1/security.proto', 'funk/v1/operations.proto', 'funk/v1/ownership.proto'], {
  includeDirs: [join(ROOT, 'proto')],
  longs: Number,
  enums: String,
  defaults: true,
  oneofs: true,
});
const NOTHING = Buffer.alloc(0);

describe('service definitions', () => {
  it('match the contracts in paths, streaming modes and empty messages', () => {
    for (const service of Object.values(loadProtos()) as readonly ServiceDefinition[]) {
      const name = Object.values(service)[0]?.path.split('/')[1] as string;
      const theirs = loaded[name] as ServiceDefinition;
      assert.deepEqual(Object.keys(service).sort(), Object.keys(theirs).sort());
      for (const [method, ours] of Object.entries(service)) {
        const other = theirs[method];
        assert.ok(other);
        assert.deepEqual(
          [ours.path, ours.requestStream, ours.responseStream],
          [other.path, other.requestStream, other.responseStream],
        );
        assert.deepEqual(ours.requestDeserialize(NOTHING), other.requestDeserialize(NOTHING), method);
        assert.deepEqual(ours.responseDeserialize(NOTHING), other.responseDeserialize(NOTHING), method);
      }
    }
  });

  it('encode repeated numbers, bytes, enums and large numbers in the same way as proto-loader', () => {
    const map = {
      map: {
        version: 2 ** 40,
        ownerOf: [0, 1, 1, 70_000],
        epochs: [1, 2 ** 35],
        owners: [{ nodeId: 'a', shardCount: 3 }],
      },
    };
    const ours = loadProtos().node.GetShardMap;
    const theirs = (loaded[NODE_SERVICE] as ServiceDefinition)['GetShardMap'];
    const bytes = ours.responseSerialize(map as never);
    assert.deepEqual(bytes, theirs?.responseSerialize(map));
    assert.deepEqual(ours.responseDeserialize(bytes), theirs?.responseDeserialize(bytes));
    assert.ok(bytes.length > 20);
  });
});
