/**
 * Takes a secured cluster through a year of routine operations. The expected outcome comes only from what the operator
 * has done: the removed nodes' certificates are rejected until they expire, and every other running node is accepted.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { randomBelow, SeededRandom, shuffle } from '../../../src/base/random.ts';
import { budget, TEST_SEED } from '../../budget.ts';
import { type Certificate, DAY_MS, type Machine, RevocationWorld, type Role } from './revocation-world.ts';

const LAYOUTS = ['the built-in CA', 'a name for each node', 'one name', 'a key for each role', 'one key'] as const;
type Layout = (typeof LAYOUTS)[number];

class Operator {
  readonly world: RevocationWorld;
  readonly #layout: Layout;
  readonly #random: SeededRandom;
  /** The shared certificates that new nodes get. */
  readonly #secrets: Map<Role, Certificate> = new Map();
  readonly #revoked: Set<Certificate> = new Set();
  #nodes = 0;

  constructor(layout: Layout, seed: number) {
    this.#layout = layout;
    this.#random = new SeededRandom(seed);
    this.world = new RevocationWorld(layout === 'the built-in CA');
    for (const role of ['voter', 'voter', 'voter', 'non-voter', 'non-voter'] as const) this.#start(role);
  }

  async passDay(): Promise<void> {
    this.world.now += DAY_MS;
    for (const machine of this.#running())
      if (machine.certificate.expiresAt - this.world.now < 45 * DAY_MS) await this.renew(machine);
    await this.#check();
  }

  async act(): Promise<void> {
    const machine = this.#pick(this.#running().slice(1));
    const workers = this.#running().filter(({ certificate }) => certificate.role !== 'voter');
    await this.#pick<() => unknown>([
      () => this.renew(machine),
      () => this.#remove(machine),
      () => this.#stopFor([machine], 0),
      () => this.#stopFor(workers, this.#pick([0, 2])),
      () => workers.length < 4 && this.#start('non-voter'),
    ])();
    await this.#check();
  }

  /** Gives a new key to every running node that shares this node's key, one at a time. */
  async renew({ certificate: old }: Machine): Promise<void> {
    const next = this.world.renewed(old);
    for (const [role, { keys }] of this.#secrets) if (keys === old.keys) this.#secrets.set(role, { ...next, role });
    for (const machine of shuffle(this.#random, this.#usersOf(old))) {
      assert(this.world.accepts(next), `${machine.id} is rejected until it has announced its new key`);
      machine.certificate = { ...next, role: machine.certificate.role };
      assert(this.world.accepts(old), `${machine.id} loses the connections that it opened with its previous key`);
      await this.#check();
    }
  }

  async #remove(machine: Machine): Promise<void> {
    const { world } = this;
    const { id, certificate } = machine;
    if (this.#pick([true, false])) machine.stoppedAt = world.now;
    world.logged.length = 0;
    // A change of leader can interrupt the removal before the revocation.
    machine.isRemoved = this.#pick([true, false, false]);
    await (machine.isRemoved ? world.settle() : world.remove(machine));
    assert(
      world.logged.some((text) => text.includes(`removed node ${id}`)),
      'the removal was not logged',
    );
    if (this.#usersOf(certificate).length === 0) {
      this.#revoked.add(certificate);
      await this.#check();
      if (this.#pick([true, false, false])) return await this.#readmit(machine);
      await this.#renewRemoved(machine);
      await this.renew(machine);
    } else if (this.#pick([true, false])) {
      await this.renew(machine);
      await world.revokeKey(certificate);
      this.#revoked.add(certificate);
    }
    machine.stoppedAt ??= world.now;
    if (certificate.role === 'voter' || this.#pick([true, false]))
      this.#start(certificate.role, this.#pick([id, undefined]));
  }

  /** The operator's CA continues to renew the certificate of a removed node that is still running. */
  async #renewRemoved(machine: Machine): Promise<void> {
    if (machine.stoppedAt !== undefined || this.#secrets.size > 0 || this.#layout === 'the built-in CA') return;
    await this.passDay();
    machine.certificate = this.world.renewed(machine.certificate, this.#pick([machine.certificate.keys, undefined]));
    await this.world.settle();
    this.#revoked.add(machine.certificate);
  }

  async #readmit(machine: Machine): Promise<void> {
    if (this.#layout === 'the built-in CA' || this.#secrets.size > 0) machine.stoppedAt = undefined;
    await this.world.add(machine);
    this.#revoked.delete(machine.certificate);
    await this.world.settle();
    if (machine.stoppedAt !== undefined) this.world.start(machine.id, machine.certificate);
  }

  async #stopFor(machines: readonly Machine[], days: number): Promise<void> {
    for (const machine of machines) machine.stoppedAt = this.world.now;
    await this.#check();
    for (let day = 0; day < days; day++) await this.passDay();
    for (const machine of machines) {
      machine.stoppedAt = undefined;
      machine.certificate = this.#secrets.get(machine.certificate.role) ?? machine.certificate;
    }
  }

  #start(role: Role, id = `n${++this.#nodes}`): void {
    const hasOwnName = this.#layout === 'the built-in CA' || this.#layout === 'a name for each node';
    const secret = this.#secrets.get(this.#layout === 'one key' ? 'voter' : role);
    const certificate = { ...(secret ?? this.world.issue(hasOwnName ? id : 'peer', role)), role };
    if (this.#layout === 'one key' || this.#layout === 'a key for each role') this.#secrets.set(role, certificate);
    this.world.start(id, certificate);
  }

  async #check(): Promise<void> {
    const { world } = this;
    const verify = (): void => {
      for (const { id, certificate } of this.#running())
        assert(world.accepts(certificate), `${id} is rejected, although nobody removed it`);
      for (const certificate of this.#revoked)
        if (certificate.expiresAt < world.now) this.#revoked.delete(certificate);
        else assert(!world.accepts(certificate), `a removed certificate for ${certificate.name} is accepted`);
    };
    verify();
    const { revision } = world.auth.view;
    await world.settle();
    if (revision !== world.auth.view.revision) verify();
  }

  #running(): Machine[] {
    return [...this.world.machines.values()].filter(
      ({ isRemoved, stoppedAt }) => !isRemoved && stoppedAt === undefined,
    );
  }

  #usersOf({ keys }: Certificate): Machine[] {
    return this.#running().filter(({ certificate }) => certificate.keys === keys);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[randomBelow(this.#random, choices.length)] as T;
  }
}

for (const layout of LAYOUTS)
  for (let seed = TEST_SEED; seed < TEST_SEED + budget({ quick: 1, full: 4, long: 100 }); seed++)
    it(`exactly the removed nodes are rejected for a year, with ${layout} and seed ${seed}`, async () => {
      const operator = new Operator(layout, seed);
      const { world } = operator;
      for (const end = world.now + 365 * DAY_MS; world.now < end; await operator.passDay())
        if ((world.now / DAY_MS) % budget({ quick: 3, full: 1 }) === 0) await operator.act();
      assert.notDeepEqual(world.auth.view.shutOut, []);
      if (layout === 'the built-in CA') world.rotateCa();
      for (let day = 0; day < 93; day++) await operator.passDay();
      assert.deepEqual(world.auth.view.shutOut, []);
    });

function worldOfTwo(isBuiltInCa: boolean, role: Role): [RevocationWorld, Machine, (days: number) => Promise<void>] {
  const world = new RevocationWorld(isBuiltInCa);
  const leader = world.start('n1', world.issue('n1', 'voter'));
  const pass = async (days: number): Promise<void> => {
    world.now += days * DAY_MS;
    leader.certificate = world.renewed(leader.certificate);
    await world.settle();
  };
  return [world, world.start('n2', world.issue('n2', role)), pass];
}

it('a removed voter cannot outlast its record by renewing its own certificate', async () => {
  const [world, voter, pass] = worldOfTwo(true, 'voter');
  await world.remove(voter);
  const worker = world.start('n2', world.issue('n2', 'non-voter'));
  await world.remove(worker);
  worker.stoppedAt = world.now;
  await pass(400);
  assert(!world.accepts(world.renewed(voter.certificate)));
});

for (const isBuiltInCa of [true, false])
  it(`a worker's record expires, but not because a clock jumps, with ${isBuiltInCa ? 'the built-in' : "the operator's"} CA`, async () => {
    const [world, worker, pass] = worldOfTwo(isBuiltInCa, 'non-voter');
    worker.stoppedAt = world.now;
    await world.remove(worker);
    world.now += 92 * DAY_MS;
    await world.settle();
    assert.notDeepEqual(world.auth.view.shutOut, []);
    await pass(0);
    assert.deepEqual(world.auth.view.shutOut, []);
  });

it('a node that gossip had forgotten stays out when its replacement takes the name and renews', async () => {
  const [world, lost, pass] = worldOfTwo(false, 'voter');
  lost.stoppedAt = world.now;
  await pass(2);
  await world.remove(lost);
  const { certificate } = world.start('n2', world.issue('n2', 'voter'));
  await pass(1);
  assert.deepEqual(
    [lost.certificate, certificate, world.renewed(certificate)].map((one) => world.accepts(one)),
    [false, true, true],
  );
});

it('removing a worker does not lock out a stopped worker with the same key', async () => {
  const [world, removed, pass] = worldOfTwo(false, 'non-voter');
  const stopped = world.start('n3', removed.certificate);
  stopped.stoppedAt = world.now;
  await world.remove(removed);
  await pass(2);
  assert(!world.accepts(removed.certificate));
  stopped.stoppedAt = undefined;
  assert(world.accepts(stopped.certificate));
});

it('removing the first worker that has a renewed shared key does not lock out the others', async () => {
  const [world, first] = worldOfTwo(false, 'non-voter');
  const second = world.start('n3', first.certificate);
  world.start('n4', first.certificate);
  first.certificate = world.renewed(first.certificate);
  await world.remove(first);
  assert(!world.accepts(first.certificate));
  second.certificate = first.certificate;
  assert(world.accepts(second.certificate));
});

it('a worker cannot undo an interrupted removal by restarting', async () => {
  const [world, worker] = worldOfTwo(false, 'non-voter');
  worker.isRemoved = true;
  await world.settle();
  world.start('n2', worker.certificate);
  await world.settle();
  assert(!world.accepts(worker.certificate));
});

it("a replacement does not make the removed node's earlier certificate valid", async () => {
  const [world, removed, pass] = worldOfTwo(false, 'voter');
  const first = removed.certificate;
  await pass(1);
  removed.certificate = world.renewed(first);
  await world.remove(removed);
  const { certificate } = world.start('n2', world.issue('n2', 'voter'));
  await pass(1);
  assert.deepEqual(
    [first, removed.certificate, certificate, world.renewed(certificate)].map((one) => world.accepts(one)),
    [false, false, true, true],
  );
});

it('a revoked key is valid only while a voter uses it', async () => {
  const [world, removed] = worldOfTwo(false, 'voter');
  const voter = world.start('n3', world.issue('n3', 'voter'));
  await world.remove(removed);
  for (const certificate of [removed.certificate, voter.certificate]) {
    voter.certificate = certificate;
    await world.settle();
    assert.equal(world.accepts(removed.certificate), certificate === removed.certificate);
  }
});
