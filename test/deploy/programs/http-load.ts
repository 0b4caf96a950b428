/**
 * Sends requests to the URL in its argument, without retries, until the first `GET /` on port 8080. The response is an
 * `HttpReport`. Its callers differ in how they use connections, because each way meets a stopping pod differently.
 */
import { once } from 'node:events';
import { Agent, createServer, type IncomingMessage, request } from 'node:http';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

export interface HttpReport {
  readonly requests: number;
  readonly slowestMs: number;
  /** The longest delay of this program's event loop. If it is high, the machine was overloaded. */
  readonly starvedMs: number;
  /** The number of different nodes that have served a request. */
  readonly nodes: number;
  readonly failures: readonly string[];
}

const TIMEOUT_MS = 15_000;
const CALLERS = [
  { name: 'busy keep-alive', count: 4, keepAlive: true, pauseMs: 40 },
  { name: 'idle keep-alive', count: 8, keepAlive: true, pauseMs: 3_000 },
  { name: 'new connection', count: 2, keepAlive: false, pauseMs: 80 },
];
const failures: string[] = [];
const nodes = new Set<unknown>();
const loopDelay = monitorEventLoopDelay({ resolution: 100 });
loopDelay.enable();
let requests = 0;
let slowestMs = 0;
let isRunning = true;

/** A router cannot retry a request whose body it has sent, so every other request has one. */
async function send(agent: Agent, user: number): Promise<void> {
  const hasBody = user % 2 === 0;
  const options = { agent, method: hasBody ? 'POST' : 'GET', signal: AbortSignal.timeout(TIMEOUT_MS) };
  const sent = request(`${process.argv[2]}/users/${user}`, options).end(hasBody ? 'a visit' : undefined);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(`${options.method}: ${response.statusCode} ${body}`);
  const owner = response.headers['funknode-owner'];
  if (owner !== undefined) nodes.add(owner);
}

async function keepCalling({ name, keepAlive, pauseMs }: (typeof CALLERS)[number]): Promise<void> {
  const agent = new Agent({ keepAlive });
  while (isRunning) {
    const startedAt = performance.now();
    await send(agent, requests++).catch((error: unknown) => {
      failures.push(`${new Date().toISOString()} ${name}: ${String(error)}`);
      console.log(failures.at(-1), `after ${Math.round(performance.now() - startedAt)} ms`);
    });
    slowestMs = Math.max(slowestMs, Math.round(performance.now() - startedAt));
    // Multiples of an irrational number spread the pauses evenly.
    await sleep(pauseMs * ((requests * Math.SQRT2) % 1));
  }
}

const callers = CALLERS.flatMap((caller) => Array.from({ length: caller.count }, () => keepCalling(caller)));
createServer((_request, response) => {
  isRunning = false;
  void Promise.all(callers).then(() => {
    const starvedMs = Math.round(loopDelay.max / 1e6);
    response.end(JSON.stringify({ requests, slowestMs, starvedMs, nodes: nodes.size, failures } satisfies HttpReport));
  });
}).listen(8080);
