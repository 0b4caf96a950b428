import { setImmediate as nextTurn } from 'node:timers/promises';
import { ImageDecoder } from '../core/cluster/cluster.ts';
import type { LogStore } from '../model/ports/log-store.ts';

/**
 * Decodes the recovered snapshot if it is too large to have been read as a whole. The log's thread reads the next part
 * while this thread decodes the previous one.
 */
export async function loadLargeSnapshot(log: LogStore): Promise<ImageDecoder | undefined> {
  const { snapshot } = log.recovered;
  if (snapshot?.size === undefined) return undefined;
  const { meta, size } = snapshot;
  const decoder = new ImageDecoder(size);
  for (let next = log.snapshotPart({ kind: 'read', meta, offset: 0 }); decoder.offset < size;) {
    const part = await next;
    const offset = decoder.offset + part.length;
    if (offset < size) next = log.snapshotPart({ kind: 'read', meta, offset });
    decoder.push(part);
    // Node.js delivers up to a thousand messages from a thread before it runs any timer.
    await nextTurn();
  }
  return decoder;
}
