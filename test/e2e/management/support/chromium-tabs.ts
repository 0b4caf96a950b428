/** Drives the tabs of one Chromium window over the DevTools protocol. Playwright makes every page appear visible. */
import { once } from 'node:events';
import { WebSocket } from 'ws';
import { programPath } from '../../../peers/peer.ts';
import { SpawnedProcess } from '../../../support/spawned-process.ts';
import { tempDir } from '../../../support/temp-dir.ts';
import { until } from '../../../support/until.ts';
import { QUIET } from './chromium.ts';

export interface Tab {
  bringToFront(): Promise<unknown>;
  /** Waits until the JavaScript expression is true in the page. */
  waitFor(expression: string): Promise<unknown>;
}

interface Result {
  readonly targetId?: string;
  readonly sessionId?: string;
  readonly result?: { readonly value?: unknown };
}

export async function openWindow(): Promise<AsyncDisposable & { open(url: string): Promise<Tab> }> {
  const sandbox = process.getuid?.() === 0 ? ['--no-sandbox'] : [];
  const args = ['--headless', '--remote-debugging-port=0', `--user-data-dir=${tempDir('chromium')}`, 'about:blank'];
  const browser = new SpawnedProcess(programPath('chromium') ?? 'chromium', [...QUIET, ...sandbox, ...args]);
  const socket = new WebSocket(await browser.waitUntil('its port', () => /ws:\S+(?=\n)/.exec(browser.output)?.[0]));
  await once(socket, 'open');
  const pending: ((result: Result) => void)[] = [];
  socket.on('message', (data: Buffer) => {
    const { id = -1, result = {} } = JSON.parse(data.toString()) as { id?: number; result?: Result };
    pending[id]?.(result);
  });
  const send = (method: string, params: object, sessionId?: string): Promise<Result> =>
    new Promise((resolve) => {
      socket.send(JSON.stringify({ id: pending.push(resolve) - 1, method, params, sessionId }));
      // A page that is waiting for a connection does not respond.
      setTimeout(resolve, 10_000, {}).unref();
    });
  return {
    open: async (url) => {
      const { targetId } = await send('Target.createTarget', { url });
      const { sessionId } = await send('Target.attachToTarget', { targetId, flatten: true });
      const holds = async (expression: string): Promise<boolean> =>
        (await send('Runtime.evaluate', { expression }, sessionId)).result?.value === true;
      return {
        bringToFront: () => send('Target.activateTarget', { targetId }),
        waitFor: (expression) => until(expression, () => holds(expression), 90_000),
      };
    },
    [Symbol.asyncDispose]: async () => {
      socket.terminate();
      browser.signal('SIGTERM');
      await browser.endedOrKilled();
    },
  };
}
