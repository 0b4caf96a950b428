/** Sends a simulated client's call to any node of its cluster. The response is lost if that node dies. */
import type { ClusterId } from '../../../src/model/ids.ts';
import type { StoreResponse, StoreRequest } from '../../../src/model/kv/store-request.ts';
import type { Chance } from '../world/chance.ts';
import type { Simulation } from '../world/simulation.ts';

/** The timeout for one attempt. Most responses arrive sooner, but some take longer. */
const TRY_MS = 1_200;

interface ClientContext {
  readonly chance: Chance;
  readonly clusterId: ClusterId | undefined;
}

/** Sends a request to any node, and calls back with undefined if it times out. */
export function askAnyNode(
  simulation: Simulation,
  { chance, clusterId }: ClientContext,
  request: StoreRequest,
  heard: (answer: StoreResponse | undefined) => void,
): void {
  const later = (delayMs: number, act: () => void): void => simulation.at(simulation.now + delayMs, act);
  const nodes = simulation.machines.filter(({ process }) => process?.isUp && process.cluster.clusterId === clusterId);
  const process = chance.pick(nodes)?.process;
  let isOver = false;
  const end = (answer: StoreResponse | undefined): void => {
    if (isOver) return;
    isOver = true;
    heard(answer);
  };
  later(TRY_MS, () => end(undefined));
  if (process === undefined) return;
  later(chance.between(0.05, 1), () =>
    process.whenRunning(() =>
      process.callStore(request, (answer) => later(chance.between(0.05, 1), () => end(answer))),
    ),
  );
}
