/** Lists the store's keys by prefix. Values are loaded on demand. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { groupByDirectory, type KeyPair, type KeysMessage } from '../view/keys.ts';
import { countText } from '../view/times.ts';
import { usePolled } from './use-polled.ts';
import { whileVisible } from './visibility.ts';
import { callNode, decodeBase64Text, fetchFromNode } from './calls.ts';
import { useRoute } from './hooks.ts';
import { PlainTable } from './plain-table.tsx';
import { CurrentOnlyNotice } from './current-only-notice.tsx';

const KEYS_MAX = 1_000;
/** The interval for fallback polling, in case the node cannot report key changes. */
const POLL_INTERVAL_MS = 30_000;
/** The minimum interval between refreshes, for keys that change constantly. */
const REFRESH_THROTTLE_MS = 1_000;

export function KeysView(): JSX.Element {
  const prefix = useRoute().query.get('under') ?? '';
  const { response, problem, again } = usePolled(() => keysUnder(prefix, KEYS_MAX), {
    inputs: [prefix],
    everyMs: POLL_INTERVAL_MS,
  });
  useChanges(prefix, response?.revision, again);
  const { directories, keys } = groupByDirectory(response?.pairs ?? [], prefix);
  return (
    <section class="panel keys" aria-labelledby="keys">
      <div class="head">
        <h1 id="keys">Keys</h1>
        <p class="quiet" role="status">
          {response !== undefined &&
            `${countText(response.count)} ${response.count === 1 ? 'key' : 'keys'} at revision ${response.revision}`}
        </p>
      </div>
      <CurrentOnlyNotice what="Keys" />
      <div class="lookup">
        <label for="under">Prefix</label>
        <input
          id="under"
          type="search"
          value={prefix}
          placeholder="for example, shop/"
          autocomplete="off"
          spellcheck={false}
          onInput={({ currentTarget }) => {
            history.replaceState(null, '', hrefOf(currentTarget.value));
            dispatchEvent(new HashChangeEvent('hashchange'));
          }}
        />
        <output class="quiet">
          {(response?.count ?? 0) > KEYS_MAX
            ? `Only the first ${countText(KEYS_MAX)} keys are shown. Enter a longer prefix to see others.`
            : ''}
        </output>
      </div>
      {problem !== undefined && <p role="alert">{problem}</p>}
      {response?.count === 0 && <p class="quiet">No keys found.</p>}
      <PlainTable heads={['Key', 'Revision', 'Writes', 'Lease', 'Value']}>
        {directories.map(({ prefix: directory, count }) => (
          <tr key={directory}>
            <th scope="row">
              <a href={hrefOf(directory)}>{directory}</a>
            </th>
            <td colSpan={4} class="quiet">
              {countText(count)} {count === 1 ? 'key' : 'keys'}
            </td>
          </tr>
        ))}
        {keys.map((pair) => (
          <KeyRow key={pair.key} pair={pair} />
        ))}
      </PlainTable>
    </section>
  );
}

/** Calls `onChange` when a key with the prefix has changed after `revision`. */
function useChanges(prefix: string, revision: number | undefined, onChange: () => void): void {
  useEffect(() => {
    if (revision === undefined) return;
    const path = `console/changed?under=${encodeURIComponent(prefix)}&after=${revision}`;
    const follow = async (signal: AbortSignal): Promise<void> => {
      while (!signal.aborted) {
        const { changed } = await fetchFromNode<{ changed: boolean }>(path, signal);
        await new Promise((resolve) => setTimeout(resolve, REFRESH_THROTTLE_MS));
        if (changed && !signal.aborted) return onChange();
      }
    };
    return whileVisible((signal) => void follow(signal).catch(() => undefined)); // The view itself reports the error.
  }, [prefix, revision]);
}

function hrefOf(prefix: string): string {
  return prefix === '' ? '#/keys' : `#/keys?under=${encodeURIComponent(prefix)}`;
}

function KeyRow({ pair: { key, modRevision, version, lease } }: { readonly pair: KeyPair }): JSX.Element {
  const [isShown, setShown] = useState(false);
  return (
    <tr>
      <th scope="row">{key}</th>
      <td>{modRevision}</td>
      <td>{countText(version)}</td>
      <td>{lease === '0' ? 'none' : BigInt.asUintN(64, BigInt(lease)).toString(16)}</td>
      <td>
        {!isShown ? (
          <button
            type="button"
            class="action small"
            aria-label={`Show the value of ${key}`}
            onClick={() => setShown(true)}
          >
            Show
          </button>
        ) : (
          <Value name={key} revision={modRevision} />
        )}
      </td>
    </tr>
  );
}

/** Shows a key's value, and reloads it whenever the key is written. */
function Value({ name, revision }: { readonly name: string; readonly revision: KeyPair['modRevision'] }): JSX.Element {
  const { response, problem } = usePolled(async () => (await fetchValue(name)) ?? 'The key has been deleted.', {
    inputs: [revision],
    everyMs: 0,
  });
  // Make the element focusable, so that a long value can be scrolled with the keyboard.
  return <pre tabIndex={0}>{problem ?? response ?? '…'}</pre>;
}

// Reads keys from the store through the node.

function keysUnder(prefix: string, limit: number): Promise<KeysMessage> {
  return fetchFromNode(`console/keys?under=${encodeURIComponent(prefix)}&limit=${limit}`);
}

interface RangeResponse {
  readonly kvs: readonly { readonly value: string }[];
}

/**
 * Reads a value from the node's local state, which is fast but may be slightly stale. Returns undefined if the key does
 * not exist.
 */
async function fetchValue(key: string): Promise<string | undefined> {
  const bytes = btoa(String.fromCharCode(...new TextEncoder().encode(key)));
  const { kvs } = await callNode<RangeResponse>('funk.v1.Kv/Range', { key: bytes, limit: 1, stale: true });
  const value = kvs[0]?.value;
  return value === undefined ? undefined : (decodeBase64Text(value) ?? `${value} (base64)`);
}
