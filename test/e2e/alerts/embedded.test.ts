/** Tests the monitoring of secured, embedded nodes with entities under real faults. */
import { testStates } from './support/run-states.ts';

testStates('embedded');
