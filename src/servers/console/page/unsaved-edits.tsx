/** Shows the unsaved edits while their editors may be unavailable, so that the user can copy or discard them. */
import type { JSX } from 'preact';
import { usePageContext, usePageState } from './hooks.ts';

export function UnsavedEdits(): JSX.Element {
  const { store } = usePageContext();
  const { drafts } = usePageState();
  return (
    <>
      {[...drafts].map(([id, { json }]) => {
        const [set, key, label] = JSON.parse(id) as [string, string, string];
        return (
          <div key={id} class="unsaved">
            Unsaved edit of the {label.toLowerCase()} of {key} in {set}:{' '}
            <button type="button" class="action small" onClick={() => store.edit(id, undefined)}>
              Discard
            </button>
            <pre>{json}</pre>
          </div>
        );
      })}
    </>
  );
}
