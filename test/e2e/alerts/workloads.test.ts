/** Tests the alerts for applications, routed requests, queues and schedules, and follows their advice. */
import { testStates } from './support/run-states.ts';

testStates('workloads');
