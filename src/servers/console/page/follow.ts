/** Reads a node's change stream. After a disconnect, it reports the cause and reconnects. */
import { ACCESS_EVENT, type ClusterStateMessage } from '../view/messages.ts';
import { isProxyError, NO_RESPONSE } from './calls.ts';

/** The stream is considered broken if no data arrives for this long. The node sends a message every two seconds. */
const SILENCE_MS_MAX = 6_000;
/** The first reconnect is almost immediate, and later attempts are one second apart. */
const RECONNECT_MS = 1_000;
const FIRST_RECONNECT_MS = 100;

export interface Follower {
  onMessage(message: ClusterStateMessage): void;
  /** Called when the user's permissions or roles have changed. */
  onAccessChange?(): void;
  /** Called when the stream ends. `isRefused` is true if the node responded but denied access to the cluster. */
  onBreak(reason: string, how: { readonly isRefused: boolean; readonly needsLogin: boolean }): void;
}

/** Follows the node until the signal is aborted. Each stream begins with the whole state. */
export async function followNode(follower: Follower, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const { hadChanges, text, isRefused, needsLogin = false } = await readOnce(follower, signal);
    if (signal.aborted) return;
    follower.onBreak(text, { isRefused, needsLogin });
    // Do not retry until the user logs in again, because the attempts would only fill the audit log.
    if (needsLogin) return;
    await new Promise((resolve) => setTimeout(resolve, hadChanges ? FIRST_RECONNECT_MS : RECONNECT_MS));
  }
}

/** Reads the current state, and closes the stream again. */
export function readState(follower: Follower): Promise<void> {
  const aborter = new AbortController();
  const once: Follower = {
    onMessage: (message) => {
      aborter.abort();
      if (document.hidden) follower.onMessage(message);
    },
    onBreak: (reason, how) => {
      aborter.abort();
      if (document.hidden) follower.onBreak(reason, how);
    },
  };
  return followNode(once, aborter.signal);
}

interface Disconnect {
  readonly text: string;
  readonly isRefused: boolean;
  readonly needsLogin?: boolean;
  readonly hadChanges: boolean;
}

async function readOnce(follower: Follower, signal: AbortSignal): Promise<Disconnect> {
  const aborter = new AbortController();
  signal.addEventListener('abort', () => aborter.abort(), { signal: aborter.signal });
  let hadChanges = false;
  let watchdog = setTimeout(() => aborter.abort(), SILENCE_MS_MAX);
  try {
    const response = await fetch('console/stream', { signal: aborter.signal, cache: 'no-store' });
    if (isProxyError(response.status)) return { text: NO_RESPONSE, isRefused: false, hadChanges };
    if (!response.ok || response.body === null) {
      const needsLogin = response.status === 401 || response.status === 403;
      return { text: (await response.text()).trim(), isRefused: response.status < 500, needsLogin, hadChanges };
    }
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let unread = '';
    for (;;) {
      const { value, done } = await reader.read();
      if (done) return { text: 'the node closed the connection', isRefused: false, hadChanges };
      hadChanges = true;
      clearTimeout(watchdog);
      watchdog = setTimeout(() => aborter.abort(), SILENCE_MS_MAX);
      const parts = (unread + value).split('\n\n');
      unread = parts.pop() ?? '';
      for (const part of parts)
        if (part.startsWith('data: ')) follower.onMessage(JSON.parse(part.slice(6)) as ClusterStateMessage);
        else if (part === ACCESS_EVENT) follower.onAccessChange?.();
    }
  } catch {
    // Browsers do not reveal the cause of a network error.
    return { text: NO_RESPONSE, isRefused: false, hadChanges };
  } finally {
    clearTimeout(watchdog);
    aborter.abort();
  }
}

/** The response cannot be inspected, so there is no way to confirm that the origin is a node without navigating to it. */
export function responds(origin: string): Promise<boolean> {
  return fetch(`${origin}/healthz`, { mode: 'no-cors', cache: 'no-store', signal: AbortSignal.timeout(2_000) }).then(
    () => true,
    () => false,
  );
}
