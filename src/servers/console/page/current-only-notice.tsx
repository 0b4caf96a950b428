/**
 * A notice for views that fetch their own data from the node. These views always show the current state, because the
 * page does not keep earlier responses.
 */
import type { JSX } from 'preact';
import { usePageState } from './hooks.ts';

export function CurrentOnlyNotice({ what }: { readonly what: string }): JSX.Element | null {
  const { viewedAt } = usePageState();
  if (viewedAt === undefined) return null;
  return (
    <p class="present" role="status">
      {what} show the current state, because the console does not record their history.
    </p>
  );
}
