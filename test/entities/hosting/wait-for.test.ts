/** What `waitFor` does when its condition stays false. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Entity } from '../../../src/entities.ts';
import { startEntities } from '../entity-cluster.ts';

class Pool extends Entity {
  state = { free: 0, attempts: 0 };
  take(): number {
    this.state.attempts += 1;
    this.waitFor(this.state.free > 0);
    return --this.state.free;
  }
  takeAndCatch(): number {
    try {
      this.waitFor(this.state.free > 0);
    } catch {
      // The test checks that this has no effect.
    }
    return --this.state.free;
  }
  takeFrom(key: string): Promise<number> {
    return this.entities.get(Pool, key).take();
  }
  async giveAndTake(key: string): Promise<number> {
    await this.entities.get(Pool, key).give(1);
    return this.take();
  }
  poll(): number {
    this.waitFor(this.state.free > 0, { continueOnTimeout: true });
    return this.state.free;
  }
  give(count: number): object {
    this.state.free += count;
    return this.state;
  }
  misuse(condition: 'promise' | 'option'): void {
    if (condition === 'promise') this.waitFor(Promise.resolve(false) as never);
    else this.waitFor(true, { continueOnTimout: true } as object);
  }
}

const outcomeOf = (call: Promise<unknown>): Promise<unknown> => call.catch(({ code }: { code: string }) => code);

describe('waitFor', () => {
  it('fails the call and changes nothing, unless the method has asked to continue', async (t) => {
    const { cluster, on, awayFrom, errors } = await startEntities(t, { Pool });
    const app = on(awayFrom('a'));
    const pool = app.get(Pool, 'a');
    const calls = [pool.take(), pool.takeAndCatch(), app.get(Pool, 'b').takeFrom('a'), pool.poll()].map(outcomeOf);
    await cluster.advance(9_500);
    assert.deepEqual(await Promise.all(calls), ['FUNK_TIMED_OUT', 'FUNK_TIMED_OUT', 'FUNK_TIMED_OUT', 0]);
    assert.deepEqual([await pool.give(0), errors], [{ free: 0, attempts: 0 }, []]);
  });

  it('lets as many calls pass as the condition allows, although the owner restarts', async (t) => {
    const { cluster, on, awayFrom } = await startEntities(t, { Pool });
    const pool = on(awayFrom('a')).get(Pool, 'a', { timeoutMs: 30_000 });
    const calls = Array.from({ length: 100 }, () => outcomeOf(pool.take()));
    await pool.give(20);
    await cluster.restart(cluster.ownerOf('a'));
    await pool.give(20);
    await cluster.advance(30_000);
    const failed = (await Promise.all(calls)).filter((outcome) => outcome === 'FUNK_TIMED_OUT');
    assert.deepEqual([failed.length, await pool.give(0)], [60, { free: 0, attempts: 40 }]);
  });

  it('reports a method that has had effects, and can wait no longer because its caller and its owner stop', async (t) => {
    const { cluster, on, awayFrom, errors } = await startEntities(t, { Pool }, { size: 5 });
    const [caller, owner] = [awayFrom('a'), cluster.ownerOf('a')];
    const call = outcomeOf(on(caller).get(Pool, 'a', { timeoutMs: 60_000 }).giveAndTake('b'));
    await cluster.advance(500);
    await caller.stop();
    await cluster.advance(500);
    await owner.stop();
    assert.equal(await call, 'FUNK_OUTCOME_UNKNOWN');
    assert.match(errors.join(), /giveAndTake of Pool\/a cannot wait any longer/);
    assert.equal(await on(cluster.leader).inspect(Pool, 'a'), undefined);
  });

  it('rejects a promise, which would count as true, and an unknown option', async (t) => {
    const { cluster, on } = await startEntities(t, { Pool }, { size: 1 });
    const pool = on(cluster.leader).get(Pool, 'a');
    await assert.rejects(pool.misuse('promise'), /not a function or a promise/);
    await assert.rejects(pool.misuse('option'), /did you mean continueOnTimeout/);
  });
});
