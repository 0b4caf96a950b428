/** A table with a header row. On a narrow screen, each row becomes a card with the headings above its values. */
import type { ComponentChildren, JSX } from 'preact';

interface PlainTableProps {
  readonly heads: readonly string[];
  /** The table rows. */
  readonly children: ComponentChildren;
}

export function PlainTable({ heads, children }: PlainTableProps): JSX.Element {
  return (
    <GroupedTable heads={heads}>
      <tbody>{children}</tbody>
    </GroupedTable>
  );
}

/** A table whose rows are grouped into `tbody` elements. */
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
