/** For views of what the node is asked for: the page keeps no former answers. */
import type { JSX } from 'preact';
import { useKnown } from './hooks.ts';

export function PresentAlone({ what }: { readonly what: string }): JSX.Element | null {
  const { lookingAt } = useKnown();
  if (lookingAt === undefined) return null;
  return (
    <p class="present" role="status">
      {what} show the current state, because the console does not record their history.
    </p>
  );
}
