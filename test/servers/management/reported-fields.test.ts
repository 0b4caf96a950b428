/**
 * The compiler is the test here. `reported-state.ts` reads these messages field by field, so a new field would be empty
 * in a non-member's watch. Handle it there, and then add it here.
 */
import { describe, it } from 'node:test';
import type { Member__Output } from '../../../src/gen/funk/v1/Member.ts';
import type { MovePause__Output } from '../../../src/gen/funk/v1/MovePause.ts';
import type { ShardMap__Output } from '../../../src/gen/funk/v1/ShardMap.ts';
import type { ShardRule__Output } from '../../../src/gen/funk/v1/ShardRule.ts';
import type { Waiting__Output } from '../../../src/gen/funk/v1/Waiting.ts';
import type { WatchResponse__Output } from '../../../src/gen/funk/v1/WatchResponse.ts';
import type { OwnMemberField } from '../../../src/servers/management/non-member/merged-responses.ts';

/** A `derived` field is rebuilt from the fields that are read. */
type Handling<Message> = Record<keyof Message, 'read' | 'derived' | 'ignored'>;

describe("the messages that a non-member reads from another node's watch", () => {
  it('have no field that it overlooks', () => {
    void ({
      change: 'read',
      status: 'read',
      members: 'read',
      member: 'read',
      memberRemoved: 'read',
      shardMap: 'read',
      shardSettings: 'read',
      synced: 'derived',
      shardMapDelta: 'ignored',
      notice: 'ignored',
    } satisfies Handling<WatchResponse__Output>);
    void ({
      packed: 'read',
      shardHash: 'read',
      version: 'derived',
      committedAt: 'derived',
      shardCount: 'derived',
      owners: 'derived',
      ownerOf: 'derived',
      epochs: 'derived',
      nextShardCount: 'derived',
      standbys: 'derived',
    } satisfies Handling<ShardMap__Output>);
    void ({ raftState: 'read', role: 'derived' } satisfies Handling<Omit<Member__Output, OwnMemberField>>);
    void ({ holder: 'read', reason: 'read', endsInMs: 'read' } satisfies Handling<MovePause__Output>);
    void ({
      reason: 'read',
      nodes: 'read',
      forMs: 'read',
      advice: 'read',
      remedy: 'read',
    } satisfies Handling<Waiting__Output>);
    void ({ from: 'read', to: 'read', nodeId: 'read' } satisfies Handling<ShardRule__Output>);
  });
});
