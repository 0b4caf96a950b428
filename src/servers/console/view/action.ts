/** Describes a change that an operator can make in the console. */
import type { ManagementPermission } from '../../../model/security/access.ts';
import type { ClusterState } from './cluster-state.ts';
import type { Outlook } from './removal-outlook.ts';

export interface Action {
  readonly name: string;
  readonly permission: ManagementPermission;
  /** A description of the effect, in one or two sentences. */
  readonly text: string;
  readonly command: string;
  readonly method: string;
  readonly request: object;
  /** The `PlanShards` request that previews which shards would move. */
  readonly plan?: object;
  /** The node that loses all its shards, which move even while voluntary moves are paused. */
  readonly empties?: string;
  /** Returns what else would happen in the cluster's current state. */
  readonly outlook?: (clusterState: ClusterState) => Outlook;
  /** The text that the user must type to confirm an irreversible action. */
  readonly typed?: string;
  /** The message to show if the response has `succeeded: false`, which means that nothing was changed. */
  readonly unlessSucceeded?: string;
  /** Called when the node has responded without an error. */
  readonly onDone?: () => void;
}
