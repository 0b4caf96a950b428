/** Tests the timeline's pages, and the time to which a click on an event rewinds. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { pageOfEvents, timeAfterEvent } from '../../../../src/servers/console/view/events.ts';
import { positionText } from '../../../../src/servers/console/view/lists.ts';

it('pages the events from the newest, without splitting a millisecond', () => {
  const events = Array.from({ length: 150 }, (_, at) => ({
    atMs: Math.floor(at / 3),
    kind: '',
    what: '',
    text: `${at}`,
    by: '',
  }));
  const first = pageOfEvents(events, '');
  const second = pageOfEvents(events, first.next);
  assert.deepEqual([...first.rows, ...second.rows], events.toReversed());
  assert.deepEqual([positionText(second, 'event'), second.next], ['103–150 of 150 events', '']);
  assert.deepEqual([pageOfEvents([], '').rows, pageOfEvents(events, '-1').rows], [[], []]);
});

it('rewinds to the state that follows an event, but not to a later change', () => {
  const spans = [
    { previousWall: 1_000, wall: 1_000 },
    { previousWall: 3_000, wall: 4_100 },
    { previousWall: 8_100, wall: 9_000 },
  ];
  assert.deepEqual(
    [4_000, 4_100, 5_000, 9_500].map((at) => timeAfterEvent(spans, at)),
    [4_100, 4_100, 5_000, 9_500],
  );
});
