/** The option that selects which thread a node runs in. */
import { choice } from '../option-values.ts';
import { option, type OptionTable } from '../option.ts';

export type NodeThread = 'own' | 'caller';

export interface ThreadOptions {
  /**
   * The thread that the node runs in. `own` uses a worker thread, which your code cannot block. `caller` uses the
   * calling thread, which needs less memory. Default: `own`.
   */
  readonly thread?: NodeThread | undefined;
}

export interface ThreadValues {
  readonly thread: NodeThread | undefined;
}

export const THREAD_OPTIONS: OptionTable<ThreadValues> = {
  thread: option(choice(['own', 'caller']).optional(), {
    group: 'Monitoring',
    text: "`own` runs the node in a dedicated thread that other code cannot block; `caller` runs it in the program's main thread",
    expected: 'own or caller',
    valueName: 'thread',
    fallback: 'caller in the program, own in the library',
    isAdvanced: true,
  }),
};
