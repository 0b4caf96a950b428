/** One statistic in a row, with its name above it and a note below it. */
import type { ComponentChildren, JSX } from 'preact';

interface FactProps {
  readonly name: string;
  readonly note: string;
  /** Shows the value and the note in the color of a fault. */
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
