/** One item in a row of statistics, with its name above the value and a note below it. */
import type { ComponentChildren, JSX } from 'preact';

interface FactProps {
  readonly name: string;
  readonly note: string;
  /** Shows the value and the note in the error color. */
  readonly isBad?: boolean;
  readonly children: ComponentChildren;
}

export function Fact({ name, note, isBad = false, children }: FactProps): JSX.Element {
  return (
    <div class={isBad ? 'bad' : undefined}>
      <dt>{name}</dt>
      <dd>{children}</dd>
      <dd class="note">{note}</dd>
    </div>
  );
}
