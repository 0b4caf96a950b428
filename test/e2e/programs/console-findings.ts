/** Prints the findings on the local node's console, by applying the page's own code to its feed. */
import { createInterface } from 'node:readline';
import { diagnoseCluster } from '../../../src/model/health/verdict.ts';
import { toClusterFacts, withMessage } from '../../../src/servers/console/view/cluster-state.ts';
import { getLocalPage } from './local-page.ts';

getLocalPage('/console/stream', (response) => {
  createInterface(response).on('line', (line) => {
    const state = line.startsWith('data:') ? withMessage(undefined, JSON.parse(line.slice(5))) : undefined;
    if (state === undefined) return;
    process.stdout.write(`${JSON.stringify(diagnoseCluster(toClusterFacts(state)))}\n`, () => process.exit());
  });
});
