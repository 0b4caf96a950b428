/** Tests that healthy clusters of every kind, and routine operations on them, raise no alert. */
import { testStates } from './run-states.ts';

testStates('routine');
