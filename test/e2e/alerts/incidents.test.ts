/** Tests the alerts for lost redundancy, slow or full storage and expired tokens, and follows their advice. */
import { testStates } from './support/run-states.ts';

testStates('incidents');
