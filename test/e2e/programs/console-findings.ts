/** Prints the findings on the local node's console, by applying the page's own code to its feed. */
import { get } from 'node:http';
import { createInterface } from 'node:readline';
import { diagnoseCluster } from '../../../src/model/health/verdict.ts';
import { toClusterFacts, withMessage } from '../../../src/servers/console/view/cluster-state.ts';

get('http://127.0.0.1:7950/console/stream', (response) => {
  createInterface(response).on('line', (line) => {
    const state = line.startsWith('data:') ? withMessage(undefined, JSON.parse(line.slice(5))) : undefined;
    if (state === undefined) return;
    process.stdout.write(`${JSON.stringify(diagnoseCluster(toClusterFacts(state)))}\n`, () => process.exit());
  });
});
