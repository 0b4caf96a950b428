/** Tests the monitoring of plain `funknode` programs under real faults. */
import { testStates } from './support/run-states.ts';

testStates('program');
