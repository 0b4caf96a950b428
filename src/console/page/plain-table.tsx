/** A table with a row of headings. A narrow page scrolls it sideways, also by the keyboard. */
import type { ComponentChildren, JSX } from 'preact';

interface PlainTableProps {
  readonly heads: readonly string[];
  /** The rows. */
  readonly children: ComponentChildren;
}

export function PlainTable({ heads, children }: PlainTableProps): JSX.Element {
  return (
    <div class="wide" tabIndex={0} role="group" aria-label={`Table: ${heads.join(', ')}`}>
      <table class="list">
        <thead>
          <tr>
            {heads.map((head) => (
              <th key={head} scope="col">
                {head}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}
