/** The console's copy of the event history. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { type ReportedEvent, withEvents } from '../../../../src/servers/console/view/events.ts';

const at = (atMs: number): ReportedEvent => ({ atMs, kind: 'map', what: '', text: `at ${atMs}`, by: '' });

it('inserts an event that was recorded late, and lists no event twice', () => {
  assert.deepEqual(withEvents([at(1), at(3)], [at(1), at(2), at(3)]), [at(1), at(2), at(3)]);
});
