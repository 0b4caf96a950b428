/** Tests the monitoring of secured, embedded nodes with entities under real faults. */
import { testStates } from './run-states.ts';

testStates('embedded');
