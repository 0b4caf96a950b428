/** Starts recording a node's history, in its data directory if it has one. */
import type { NodeHandle } from '../api/node-handle.ts';
import { SystemClock } from '../io/system-clock.ts';
import type { Logger } from '../model/ports/logger.ts';
import { HistoryFile } from '../servers/events/history-file.ts';
import { recordHistory } from '../servers/events/node-history.ts';

export function openHistory(
  handle: NodeHandle,
  directory: string | undefined,
  logger: Logger,
): { readonly history: HistoryFile; readonly close: () => Promise<void> } {
  const clock = new SystemClock();
  const onFailure = (text: string): void => logger.log('warn', 'history', { text });
  const history = new HistoryFile({ directory, wall: () => clock.wall(), onFailure });
  const end = recordHistory(handle, history);
  const close = async (): Promise<void> => {
    end();
    await history.written();
  };
  return { history, close };
}
