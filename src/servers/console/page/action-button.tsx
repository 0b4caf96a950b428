/** A button that first previews an action, and performs it after confirmation. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ManagementPermission } from '../../../model/security/access.ts';
import { NO_TAKERS } from '../../../model/shards/shard-plan.ts';
import { type Action, performAction } from '../view/action.ts';
import { countText } from '../view/times.ts';
import { type PolledResult, usePolled } from './use-polled.ts';
import { callNode, NoResponseError } from './calls.ts';
import { useNodeLabels, usePageState, usePageContext } from './hooks.ts';
import { LoadState } from './load-state.tsx';

/** This is a little longer than the node waits for the slowest action, which is a drain. */
const ACTION_TIMEOUT_MS = 310_000;

/** A longer command may have to be scrolled, so it can be focused. */
const SHORT_COMMAND_MAX = 200;

/** Returns true if the user has the permission and is viewing the live state rather than a past one. */
export function useHasPermission(permission: ManagementPermission): boolean {
  const { caller, viewedAt } = usePageState();
  return caller?.rights.includes(permission) === true && viewedAt === undefined;
}

interface ActionButtonProps {
  readonly action: Action;
  /** Whether the button is disabled because some input is still missing. */
  readonly isDisabled?: boolean;
}

export function ActionButton({ action, isDisabled = false }: ActionButtonProps): JSX.Element | null {
  const { store } = usePageContext();
  const { broken } = usePageState();
  if (!useHasPermission(action.permission)) return null;
  return (
    <button
      type="button"
      class={action.typed === undefined ? 'action' : 'action grave'}
      disabled={broken !== undefined || isDisabled}
      onClick={() => store.propose(action)}
    >
      {action.name}…
    </button>
  );
}

/** A table cell with an action button. The column exists only for users who may perform the action. */
export function ActionCell({ action }: { readonly action: Action | undefined }): JSX.Element | null {
  const may = useHasPermission(action?.permission ?? 'operate');
  return may ? <td class="acts">{action !== undefined && <ActionButton action={action} />}</td> : null;
}

type Progress =
  | { readonly kind: 'confirming' | 'working' | 'unknown' }
  | { readonly kind: 'done'; readonly text: string }
  | { readonly kind: 'failed'; readonly problem: string };

/**
 * The confirmation dialog. It belongs to the page rather than to a view, because the action may remove the button that
 * opened it.
 */
export function ProposedAction(): JSX.Element | null {
  const { store } = usePageContext();
  const { action } = usePageState();
  return action === undefined ? null : <ActionDialog action={action} onClose={() => store.propose(undefined)} />;
}

function ActionDialog({ action, onClose }: { readonly action: Action; readonly onClose: () => void }): JSX.Element {
  const { store } = usePageContext();
  const dialog = useRef<HTMLDialogElement>(null);
  const closer = useRef<HTMLButtonElement>(null);
  const labels = useNodeLabels();
  const { clusterState } = usePageState();
  const isPaused = clusterState !== undefined && clusterState.node.pauses.length > 0;
  const [typed, setTyped] = useState('');
  const [progress, setProgress] = useState<Progress>({ kind: 'confirming' });
  const plan = usePlan(action.plan, progress.kind === 'confirming');
  const withoutTakers = plan.problem?.includes(NO_TAKERS) ? action.withoutTakers : undefined;
  const outlook = withoutTakers ?? (clusterState && action.outlook?.(clusterState));
  useEffect(() => dialog.current?.showModal(), []);
  const perform = (): void => {
    // Move the focus, because the pressed button is about to disappear.
    closer.current?.focus();
    setProgress({ kind: 'working' });
    const signal = AbortSignal.timeout(ACTION_TIMEOUT_MS);
    performAction(action, (method, request) => callNode(method, request, { signal }))
      .finally(() => store.refresh())
      .then(
        ({ succeeded, note, warnings }) => {
          action.onDone?.();
          setProgress(
            succeeded === false && action.unlessSucceeded !== undefined
              ? { kind: 'failed', problem: action.unlessSucceeded }
              : { kind: 'done', text: [note ? `Done, but ${note}.` : 'Done.', ...(warnings ?? [])].join(' ') },
          );
        },
        (error: Error) =>
          setProgress(
            error instanceof NoResponseError ? { kind: 'unknown' } : { kind: 'failed', problem: error.message },
          ),
      );
  };
  const isOffered = progress.kind === 'confirming' && outlook?.severity !== 'impossible';
  const isReady = action.typed === undefined || typed === action.typed;
  return (
    <dialog ref={dialog} onClose={onClose} aria-labelledby="action">
      <h2 id="action">{action.name}</h2>
      {progress.kind === 'confirming' && withoutTakers === undefined && <p>{labels.inText(action.text)}</p>}
      {outlook !== undefined && progress.kind === 'confirming' && (
        <p class={`outlook ${outlook.severity}`}>{labels.inText(outlook.text)}</p>
      )}
      {action.plan !== undefined && isOffered && withoutTakers === undefined && (
        <Plan polled={plan} empties={action.empties} isPaused={isPaused} />
      )}
      <p class="same">
        Equivalent command:{' '}
        <code tabIndex={action.command.length > SHORT_COMMAND_MAX ? 0 : undefined}>{action.command}</code>
      </p>
      {action.typed !== undefined && isOffered && (
        <label class="typed">
          Type {action.typed} to confirm
          <input
            value={typed}
            autocomplete="off"
            spellcheck={false}
            onInput={({ currentTarget }) => setTyped(currentTarget.value)}
          />
        </label>
      )}
      <p role="status" class={progress.kind}>
        {progress.kind === 'working' && 'In progress…'}
        {progress.kind === 'done' && progress.text}
        {progress.kind === 'unknown' && 'The node did not respond, so the action may or may not have taken effect.'}
        {progress.kind === 'failed' && `The action failed: ${progress.problem}`}
      </p>
      <div class="buttons">
        <button ref={closer} type="button" class="action" onClick={() => dialog.current?.close()}>
          {progress.kind === 'confirming' ? 'Cancel' : 'Close'}
        </button>
        {isOffered && (
          <button
            type="button"
            class={action.typed === undefined ? 'main' : 'main grave'}
            disabled={!isReady}
            onClick={perform}
          >
            {action.name}
          </button>
        )}
      </div>
    </dialog>
  );
}

interface PlanResponse {
  readonly moved: number;
  readonly nodes: readonly { readonly nodeId: string; readonly before: number; readonly after: number }[];
  readonly notes: readonly string[];
}

/** The plan is refreshed at this interval, because the cluster may change while the user decides. */
const PLAN_MS = 4_000;

function usePlan(request: object | undefined, isConfirming: boolean): PolledResult<PlanResponse | undefined> {
  const wanted = isConfirming ? request : undefined;
  const read = async (signal: AbortSignal): Promise<PlanResponse | undefined> =>
    wanted && (await callNode<PlanResponse>('funk.v1.Node/PlanShards', wanted, { signal }));
  return usePolled(read, { subject: String(isConfirming), everyMs: wanted === undefined ? 0 : PLAN_MS });
}

interface PlanProps {
  readonly polled: PolledResult<PlanResponse | undefined>;
  readonly empties: Action['empties'];
  readonly isPaused: boolean;
}

function Plan({ polled, empties, isPaused }: PlanProps): JSX.Element {
  if (polled.response === undefined && polled.problem === undefined) return <p class="quiet">Loading the preview…</p>;
  const urgent = polled.response?.nodes.find(({ nodeId }) => nodeId === empties)?.before ?? 0;
  return (
    <>
      <LoadState polled={polled} what="The planned moves" />
      {isPaused && (polled.response?.moved ?? 0) > urgent && (
        <p>
          Moves are paused, so{' '}
          {urgent === 0 ? 'these' : `only this node's ${countText(urgent)} move now, and the others`} will wait until
          the pause ends.
        </p>
      )}
      {polled.response !== undefined && <PlannedMoves response={polled.response} />}
    </>
  );
}

function PlannedMoves({ response }: { readonly response: PlanResponse }): JSX.Element {
  const labels = useNodeLabels();
  // Shards can move without changing any node's count, as they do when some are pinned.
  const changed = response.nodes.filter(({ before, after }) => before !== after);
  return (
    <div class="plan">
      {response.moved === 0 ? (
        <p>No shards will move{changed.length === 0 ? '.' : ', but the shard counts will change:'}</p>
      ) : (
        <p>
          <b>{countText(response.moved)}</b> {response.moved === 1 ? 'shard' : 'shards'} will move
          {changed.length === 0 ? ', and each node keeps its number of shards.' : ':'}
        </p>
      )}
      {changed.length > 0 && (
        <table>
          <thead>
            <tr>
              <th scope="col">Node</th>
              <th scope="col">Shards now</th>
              <th scope="col">Shards after</th>
            </tr>
          </thead>
          <tbody>
            {changed.map(({ nodeId, before, after }) => (
              <tr key={nodeId}>
                <th scope="row">{labels.of(nodeId)}</th>
                <td>{countText(before)}</td>
                <td>{countText(after)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {response.notes.map((note) => (
        <p key={note}>{note}</p>
      ))}
    </div>
  );
}
