/** Lists the store's keys by prefix. Values are loaded on demand. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { DirectoryRow, KeyRow } from '../view/lists.ts';
import { countText } from '../view/times.ts';
import { callNode, decodeBase64Text } from './calls.ts';
import { keysHref, LongText, StoreList } from './lists.tsx';
import { LoadState } from './load-state.tsx';
import { PlainTable } from './plain-table.tsx';
import { usePolled } from './use-polled.ts';

export function KeysView(): JSX.Element {
  return (
    <StoreList<KeyRow | DirectoryRow> list="keys" title="Keys" noun="key" search="Key contains">
      {(rows) => (
        <PlainTable heads={['Key', 'Revision', 'Writes', 'Lease', 'Value']}>
          {rows.map((row) =>
            row.kind === 'directory' ? (
              <tr key={row.name}>
                <th scope="row">
                  <a href={keysHref(row.name)}>
                    <LongText text={row.name} />
                  </a>
                </th>
                <td colSpan={4} class="quiet">
                  {countText(row.count)} {row.count === 1 ? 'key' : 'keys'}
                </td>
              </tr>
            ) : (
              <tr key={`key ${row.keyBase64}`}>
                <th scope="row">
                  <LongText text={row.name} />
                </th>
                <td>{row.modRevision}</td>
                <td>{countText(row.version)}</td>
                <td>{row.lease || 'none'}</td>
                <ValueCell {...row} />
              </tr>
            ),
          )}
        </PlainTable>
      )}
    </StoreList>
  );
}

type ValueProps = Pick<KeyRow, 'keyBase64' | 'modRevision'>;

export function ValueCell({ name, ...key }: ValueProps & Pick<KeyRow, 'name'>): JSX.Element {
  const [isShown, setShown] = useState(false);
  return (
    <td class="value">
      {isShown ? (
        <Value {...key} />
      ) : (
        <button
          type="button"
          class="action small"
          aria-label={`Show the value of ${name}`}
          onClick={() => setShown(true)}
        >
          Show
        </button>
      )}
    </td>
  );
}

interface RangeResponse {
  readonly kvs: readonly { readonly value: string }[];
}

/** Shows a key's value from the node's own copy of the store, and reloads it whenever the key is written. */
function Value({ keyBase64: key, modRevision }: ValueProps): JSX.Element {
  const polled = usePolled(
    async (signal) => {
      const { kvs } = await callNode<RangeResponse>('funk.v1.Kv/Range', { key, limit: 1, stale: true }, { signal });
      const value = kvs[0]?.value;
      if (value === undefined) throw new Error('The key has been deleted.');
      return decodeBase64Text(value) ?? `${value} (base64)`;
    },
    { refreshOn: modRevision, everyMs: 0 },
  );
  // Make the element focusable, so that a long value can be scrolled with the keyboard.
  return (
    <>
      <LoadState polled={polled} />
      {polled.response !== undefined && <pre tabIndex={0}>{polled.response}</pre>}
    </>
  );
}
