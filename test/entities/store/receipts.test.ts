import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  CLOCK_SKEW_MS,
  findResult,
  type Receipts,
  wasBusy,
  withReceipt,
} from '../../../src/entities/store/receipts.ts';

const call = (seq: number, slot: string, floor = 0, caller = 'a') => ({ caller, slot, seq, floor, deadline: 1_000 });
const count = (receipts: Receipts): number => receipts.flatMap((one) => one[3]).length;

describe('receipts', () => {
  it('answer a retry, and reject a delayed copy of a call that has ended', () => {
    let receipts = withReceipt([], call(1, 'x'), 'first', 0);
    assert.equal(findResult(receipts, call(1, 'x')), 'first');
    assert.equal(findResult(receipts, call(0, 'y')), undefined);
    assert.equal(findResult(receipts, call(1, 'x', 0, 'b')), undefined);
    receipts = withReceipt(receipts, call(2, 'x'), 'second', 0);
    assert.throws(() => findResult(receipts, call(1, 'x')), { code: 'FUNK_OUTCOME_UNKNOWN' });
    receipts = withReceipt(receipts, call(3, 'y', 3), 'third', 0);
    assert.throws(() => findResult(receipts, call(2, 'x')), { code: 'FUNK_OUTCOME_UNKNOWN' });
    assert.equal(count(receipts), 1);
  });

  it('stay few while a long call holds the floor down', () => {
    let receipts: Receipts = [];
    for (let seq = 1; seq < 100; seq++) receipts = withReceipt(receipts, call(seq, String(seq % 3)), 'null', 0);
    assert.equal(count(receipts), 3);
  });

  it('stay few while a long call holds the floor down and each nested call has other arguments', () => {
    const nested = (seq: number) => ({ ...call(seq, `digest ${seq}`), root: String(seq % 3) });
    let receipts: Receipts = [];
    for (let seq = 1; seq < 3_000; seq++) receipts = withReceipt(receipts, nested(seq), 'null', 0);
    assert.ok(count(receipts) <= 200);
    assert.equal(findResult(receipts, nested(2_997)), 'null');
    assert.throws(() => findResult(receipts, nested(5)), { code: 'FUNK_OUTCOME_UNKNOWN' });
  });

  it('remember that nested calls were still running, even without the result', () => {
    const receipts = withReceipt([], { ...call(1, 'x'), isBusy: true }, 'r'.repeat(70_000), 0);
    assert.equal(wasBusy(receipts, call(1, 'x')), true);
    assert.equal(wasBusy(withReceipt(receipts, call(2, 'x'), '', 0), call(2, 'x')), false);
  });

  it('outlast the deadline by twice the allowed clock skew', () => {
    const receipts = withReceipt([], call(1, 'x'), 'first', 0);
    const at = (now: number) => findResult(withReceipt(receipts, call(1, 'x', 0, 'b'), '', now), call(1, 'x'));
    assert.equal(at(999 + 2 * CLOCK_SKEW_MS), 'first');
    assert.equal(at(1_000 + 2 * CLOCK_SKEW_MS), undefined);
  });

  it('drop large results but remember the call, and refuse a call that they could not remember', () => {
    let receipts = withReceipt([], call(1, 'x'), 'r'.repeat(70_000), 0);
    assert.throws(() => findResult(receipts, call(1, 'x')), { code: 'FUNK_REPLY_GONE' });
    receipts = Array.from({ length: 4_000 }, (_, at) => [`c${at}`, 0, 5, [['x', 1, '']]]);
    assert.throws(() => withReceipt(receipts, call(1, 'x'), '', 0), { code: 'FUNK_BUSY' });
  });
});
