/** Tests that healthy clusters of every kind, and routine operations on them, raise no alert. */
import { testStates } from './support/run-states.ts';

testStates('routine');
