/** Describes a change that an operator can make in the console. */
import type { ManagementPermission } from '../../../model/security/access.ts';
import type { ClusterState } from './cluster-state.ts';

export interface Outlook {
  readonly text: string;
  /** `impossible` means that the action would fail, so the page does not let the user confirm it. */
  readonly severity: 'notice' | 'warning' | 'impossible';
}

/** Calls a management method, such as `funk.v1.Node/Drain`, on the node that serves the page. */
export type CallNode = <Response>(method: string, request: object) => Promise<Response>;

/** Most actions are one call. */
export type Action = CallAction | (Description & { readonly perform: (call: CallNode) => Promise<ActionResponse> });

export interface CallAction extends Description {
  readonly method: string;
  readonly request: object;
}

interface Description {
  readonly name: string;
  readonly permission: ManagementPermission;
  /** A description of the effect, in one or two sentences. */
  readonly text: string;
  readonly command: string;
  /** The `PlanShards` request that previews which shards would move. */
  readonly plan?: object;
  /** The node that loses all its shards, which move even while voluntary moves are paused. */
  readonly empties?: string;
  /** What happens instead of `text` if the planner finds no node for the shards. */
  readonly withoutTakers?: Outlook;
  /** Returns what else would happen in the cluster's current state. */
  readonly outlook?: (clusterState: ClusterState) => Outlook;
  /** The text that the user must type to confirm an irreversible action. */
  readonly typed?: string;
  /** The message to show if the response has `succeeded: false`, which means that nothing was changed. */
  readonly unlessSucceeded?: string;
  /** Called when the node has responded without an error. */
  readonly onDone?: () => void;
}

/** The fields of a response that qualify an action's result. */
export interface ActionResponse {
  readonly succeeded?: boolean;
  /** A clause that follows "Done, but". */
  readonly note?: string;
  /** Whole sentences. */
  readonly warnings?: readonly string[];
}

export function performAction(action: Action, call: CallNode): Promise<ActionResponse> {
  return 'perform' in action ? action.perform(call) : call(action.method, action.request);
}
