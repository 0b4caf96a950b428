/** Tests the monitoring of plain `funknode` programs under real faults. */
import { testStates } from './run-states.ts';

testStates('program');
