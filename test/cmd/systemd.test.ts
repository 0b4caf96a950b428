/** Tests the notifications that a node sends to systemd. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { NodeEvent, NodeView } from '../../src/index.ts';
import { notifySystemd } from '../../cmd/funknode/systemd.ts';
import { fakeView } from '../fake-node-handle.ts';
import { ROOT } from '../tools/source-tree.ts';

class NotificationRecorder {
  readonly lines: string[] = [];
  view: NodeView = fakeView({ id: 'n1', leader: 'n2', state: 'Joining' });
  #listener: (event: NodeEvent) => void = () => undefined;
  readonly node = {
    view: (): NodeView => this.view,
    subscribe: (listener: (event: NodeEvent) => void): (() => void) => {
      this.#listener = listener;
      return () => {
        this.#listener = () => undefined;
      };
    },
  };

  run(environment: Readonly<Record<string, string>>): () => void {
    return notifySystemd(this.node, { environment, pid: 7, send: (lines) => this.lines.push(...lines) });
  }

  enter(state: 'Operational' | 'Voting'): void {
    this.view = { ...this.view, state };
    this.#listener({ kind: 'stateChanged', from: 'Joining', to: state });
  }
}

describe('systemd', () => {
  it('is notified of the start, each lasting state, watchdog pings and the stop', (t) => {
    t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
    const told = new NotificationRecorder();
    const stop = told.run({ NOTIFY_SOCKET: '/run/systemd/notify', WATCHDOG_USEC: '30000000', WATCHDOG_PID: '7' });
    told.enter('Voting');
    told.enter('Operational');
    t.mock.timers.tick(14_999);
    t.mock.timers.tick(1);
    stop();
    told.enter('Voting');
    t.mock.timers.tick(60_000);
    assert.deepEqual(told.lines, [
      'READY=1',
      'STATUS=Joining, the leader is n2',
      'STATUS=Operational, the leader is n2',
      'WATCHDOG=1',
      'STOPPING=1',
      'STATUS=Leaving the cluster',
    ]);
  });

  it('restarts a node that exited with code 0, as it does for an upgrade', () => {
    const unit = readFileSync(join(ROOT, 'examples/deploy/funknode.service'), 'utf8');
    assert.match(unit, /^Restart=always$/m);
  });

  it('receives no pings if the watchdog is for another process, and nothing without NOTIFY_SOCKET', (t) => {
    t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
    const other = new NotificationRecorder();
    other.run({ NOTIFY_SOCKET: '@x', WATCHDOG_USEC: '1000000', WATCHDOG_PID: '8' });
    const none = new NotificationRecorder();
    none.run({ WATCHDOG_USEC: '1000000' })();
    t.mock.timers.tick(5_000);
    assert.deepEqual([other.lines.length, none.lines], [2, []]);
  });
});
