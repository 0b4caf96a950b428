/** The option that selects which thread a node runs in. */
import { choice } from '../option-values.ts';
import { option, type OptionTable } from '../option.ts';
import type { ThreadValues } from '../option-types.ts';

export const THREAD_OPTIONS: OptionTable<ThreadValues> = {
  thread: option(choice(['own', 'caller']).optional(), {
    group: 'Monitoring',
    libraryText:
      'where the node runs: "own" uses a worker thread, which your code cannot block, and "caller" uses the calling thread, which needs less memory',
    text: 'where the node runs: "own" runs it in a dedicated thread that other code cannot block, and "caller" runs it in the program\'s main thread',
    expected: 'own or caller',
    valueName: 'thread',
    fallback: '"caller" for the funknode program, or "own" for an embedded node',
    isAdvanced: true,
  }),
};
