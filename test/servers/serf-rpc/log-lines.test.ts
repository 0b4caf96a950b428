import assert from 'node:assert/strict';
import { it } from 'node:test';
import { LogLines } from '../../../src/servers/serf-rpc/log-lines.ts';

it('a line break in an event name cannot forge a line of `serf monitor` output', () => {
  const lines = new LogLines(() => 0);
  lines.hear({ event: 'user', name: 'a\n[ERR] \u001b[2J', lamportTime: 1, payload: new Uint8Array(), coalesce: false });
  assert.match(lines.recent('INFO').join('\n'), /^[^\n]* Received event: user-event: a\\x0a\[ERR\] \\x1b\[2J$/);
});
