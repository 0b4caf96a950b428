/** One figure in a row of them, with its name above and a note below. */
import type { ComponentChildren, JSX } from 'preact';

interface FactProps {
  readonly name: string;
  readonly note: string;
  readonly children: ComponentChildren;
}

export function Fact({ name, note, children }: FactProps): JSX.Element {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
      <dd class="note">{note}</dd>
    </div>
  );
}
