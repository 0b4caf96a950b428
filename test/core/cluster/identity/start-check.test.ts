/** Tests when a node may open its log from an earlier run. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { StartCheck } from '../../../../src/core/cluster/identity/start-check.ts';
import type { Peers } from '../../../../src/core/cluster/peers/peers.ts';
import type { ClusterId, MemberId } from '../../../../src/model/ids.ts';
import type { NodeState } from '../../../../src/model/node/node-state.ts';
import { fakeContext, type Stub } from '../fake-context.ts';

interface Environment {
  isNameInDoubt: boolean;
  isSearchOver: boolean;
  isNamed: boolean;
  hasJoined: boolean;
  /** The time until which a contacted node may still respond. */
  awaitedUntil: number;
  others: { readonly member: string; readonly clusterId: string }[];
}

/** The returned `isOpen` reports whether the log is open at a given time. */
function bench(discovery: { zeroconf: boolean; join: boolean }): {
  around: Environment;
  nodeState: { state: NodeState };
  check: StartCheck;
  isOpen: (now: number) => boolean;
} {
  const nodeState = { leader: undefined, state: 'Starting' as NodeState };
  const around: Environment = {
    isNameInDoubt: false,
    isSearchOver: false,
    isNamed: false,
    hasJoined: false,
    awaitedUntil: Number.NEGATIVE_INFINITY,
    others: [],
  };
  const peers = Object.assign(Object.create(around), {
    alive: () => around.others,
    isAwaiting: (since: number) => since < around.awaitedUntil,
  }) as Stub<Peers>;
  const context = fakeContext({
    ownMember: { self: 'n1@0' as MemberId, replica: { clusterId: 'c' as ClusterId } },
    peers,
    serf: around,
    nodeState,
    config: { discovery },
    clusterJoin: { openInitialLog: () => undefined },
  });
  const check = new StartCheck(context);
  check.begin(0);
  const isOpen = (now: number): boolean => {
    check.evaluate(now, []);
    return check.isOver;
  };
  return { around, nodeState, check, isOpen };
}

describe('opening the log', () => {
  it('does not wait without discovery or --join', () => {
    assert.equal(bench({ zeroconf: false, join: false }).isOpen(0), true);
  });

  it('waits for mDNS discovery to finish, however long it takes', () => {
    const { around, isOpen } = bench({ zeroconf: true, join: false });
    assert.equal(isOpen(60_000), false);
    around.isSearchOver = true;
    assert.equal(isOpen(60_001), true);
  });

  it('waits until every configured or discovered address has responded or failed', () => {
    const { around, isOpen } = bench({ zeroconf: false, join: true });
    assert.equal(isOpen(1), false);
    around.isNamed = true;
    around.awaitedUntil = 9_000;
    assert.equal(isOpen(2), false);
    assert.equal(isOpen(9_000), false);
    assert.equal(isOpen(9_750), true);
  });

  it('does not wait for names that DNS fails to resolve in time', () => {
    const { isOpen } = bench({ zeroconf: false, join: true });
    assert.equal(isOpen(1_999), false);
    assert.equal(isOpen(2_000), true);
  });

  it('needs a response from only one cluster member, which knows of any other process with this name', () => {
    const { around, isOpen } = bench({ zeroconf: true, join: true });
    around.others.push({ member: 'n2@0', clusterId: 'c' });
    assert.equal(isOpen(1), false, 'it has only been heard of');
    around.hasJoined = true;
    assert.equal(isOpen(2), true);
  });

  it('waits for a response from any process that may have this node’s name', () => {
    const { around, isOpen } = bench({ zeroconf: false, join: false });
    around.isNameInDoubt = true;
    assert.equal(isOpen(10_000), false);
    around.isNameInDoubt = false;
    assert.equal(isOpen(10_001), true);
  });
});

describe('a node whose name may be in use by another process', () => {
  it('does not start serving, but continues if it is already serving', () => {
    const { around, nodeState, check, isOpen } = bench({ zeroconf: false, join: false });
    assert.equal(isOpen(0), true);
    around.isNameInDoubt = true;
    assert.equal(check.isHeldBack, true);
    around.isNameInDoubt = false;
    nodeState.state = 'Operational';
    check.evaluate(1, []);
    around.isNameInDoubt = true;
    assert.equal(check.isHeldBack, false);
  });
});
