/** A table with a row of headings. On a narrow page each row is a card, with the headings above its values. */
import type { ComponentChildren, JSX } from 'preact';

interface PlainTableProps {
  readonly heads: readonly string[];
  /** The rows. */
  readonly children: ComponentChildren;
}

export function PlainTable({ heads, children }: PlainTableProps): JSX.Element {
  return (
    <GroupedTable heads={heads}>
      <tbody>{children}</tbody>
    </GroupedTable>
  );
}

/** The rows come in groups, each a `tbody`. */
export function GroupedTable({ heads, children }: PlainTableProps): JSX.Element {
  const labels = Object.fromEntries(heads.map((head, at) => [`--head-${at + 1}`, JSON.stringify(head)]));
  return (
    <div class="wide">
      <table class="list cards" style={labels}>
        <thead>
          <tr>
            {heads.map((head) => (
              <th key={head} scope="col">
                {head}
              </th>
            ))}
          </tr>
        </thead>
        {children}
      </table>
    </div>
  );
}
