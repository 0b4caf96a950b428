import assert from 'node:assert/strict';
import { it } from 'node:test';
import { formatMessage } from '../../../src/model/text/log-text.ts';

it('the message of a JSON log line is a sentence, not the event name', () => {
  assert.equal(formatMessage('security', { text: 'the cluster is secured' }), 'the cluster is secured');
  assert.equal(formatMessage('audit', { method: 'Drain' }), 'management or user request');
});
