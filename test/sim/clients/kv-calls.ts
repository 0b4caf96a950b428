/** Sends a simulated client's call to any node of its cluster. The response is lost if that node dies. */
import type { ClusterId } from '../../../src/model/ids.ts';
import type { KvResponse, KvRequest } from '../../../src/model/kv/kv.ts';
import type { StoreResponse, StoreRequest } from '../../../src/model/kv/store-request.ts';
import type { Chance } from '../world/chance.ts';
import type { SimulatedProcess } from '../world/process.ts';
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
  place: ClientContext,
  request: KvRequest,
  heard: (answer: KvResponse | undefined) => void,
): void {
  askAny(
    simulation,
    place,
    (process, answered: (answer: KvResponse) => void) => process.callKv(request, answered),
    heard,
  );
}

/** Works like `askAnyNode`, but for an etcd client. */
export function askAnyStore(
  simulation: Simulation,
  place: ClientContext,
  request: StoreRequest,
  heard: (answer: StoreResponse | undefined) => void,
): void {
  const ask = (process: SimulatedProcess, answered: (answer: StoreResponse) => void): void =>
    process.callStore(request, answered);
  askAny(simulation, place, ask, heard);
}

function askAny<Answer>(
  simulation: Simulation,
  { chance, clusterId }: ClientContext,
  ask: (process: SimulatedProcess, answered: (answer: Answer) => void) => void,
  heard: (answer: Answer | undefined) => void,
): void {
  const later = (delayMs: number, act: () => void): void => simulation.at(simulation.now + delayMs, act);
  const nodes = simulation.machines.filter(({ process }) => process?.isUp && process.cluster.clusterId === clusterId);
  const process = chance.pick(nodes)?.process;
  let isOver = false;
  const end = (answer: Answer | undefined): void => {
    if (isOver) return;
    isOver = true;
    heard(answer);
  };
  later(TRY_MS, () => end(undefined));
  if (process === undefined) return;
  later(chance.between(0.05, 1), () =>
    process.whenRunning(() => ask(process, (answer) => later(chance.between(0.05, 1), () => end(answer)))),
  );
}
