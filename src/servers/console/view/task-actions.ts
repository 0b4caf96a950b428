/** The actions of the console's Tasks view. */
import { shellJson, shellOperands, shellWord } from '../../../model/text/printed-text.ts';
import type { Action } from './action.ts';

const ACTIONS = {
  Restart: ['restart', 'RestartTask', 'Aborts the run of {task}, and starts the next one when it has returned.'],
  Pause: ['pause', 'PauseTask', 'Stops {task} until you resume it, even across moves and restarts.'],
  Resume: ['resume', 'ResumeTask', 'Ends the pause of {task}.'],
  Save: ['put', 'UpdateTask', 'Restarts {task} with this config and its old state, unless the config is unchanged.'],
  'Set state': ['set-state', 'SetTaskState', 'Restarts {task} from this state. Its current run can no longer save.'],
  Reset: ['reset', 'ResetTask', 'Permanently removes the state of {task}, and restarts it without one.'],
  Delete: ['rm', 'DeleteTask', 'Stops {task}, and permanently removes its config and its state.'],
} as const;

/** A config or a state, with the revision at which it was read. */
export interface TaskValue {
  readonly json: string;
  readonly revision: number;
}

/** Without a key, the action applies to the whole set. */
export function taskAction(name: keyof typeof ACTIONS, set: string, key?: string, edit?: TaskValue): Action {
  const [verb, method, text] = ACTIONS[name];
  const names = [set, key ?? []].flat();
  const values = edit === undefined ? [] : [edit.json.trimStart()];
  const operands = shellOperands([...names, ...values], [...names.map(shellWord), ...values.map(shellJson)]);
  const flags = edit === undefined ? [] : [`--expect-revision ${edit.revision}`];
  return {
    name: key === undefined ? `${name} set` : name,
    permission: 'operate',
    text: text.replace('{task}', () => (key === undefined ? `the whole set ${set}` : `the task ${key} of ${set}`)),
    command: `funkctl tasks ${verb} ${[...flags, operands].join(' ')}`,
    method: `funk.v1.Operations/${method}`,
    request: { set, key, [name === 'Save' ? 'configJson' : 'stateJson']: edit?.json, revision: edit?.revision },
    ...((name === 'Delete' || name === 'Reset') && { typed: set }),
  };
}
