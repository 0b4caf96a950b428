/** Allocates ports for programs that must know their port before they start, or keep it across restarts. */
import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { createServer, type Server } from 'node:net';

/** This range is below the ephemeral ports, so the kernel does not assign a port before its program binds it. */
const FIRST_PORT = 18_000;
const BLOCK_COUNT = 280;
const BLOCK_SIZE = 50;

/** Reserved ports that this process has not handed out yet. */
const reserved: number[] = [];

/** Returns a port that is free for TCP and UDP, and that no other call in any running test process returns. */
export async function freePort(host = '127.0.0.1'): Promise<number> {
  for (;;) {
    const port = reserved.shift();
    if (port === undefined) await reserveBlock();
    else if (await isFree(host, port)) return port;
  }
}

/** A process reserves a block by listening on its first port until the process exits. */
async function reserveBlock(): Promise<void> {
  const start = randomInt(BLOCK_COUNT);
  for (let offset = 0; offset < BLOCK_COUNT; offset += 1) {
    const first = FIRST_PORT + ((start + offset) % BLOCK_COUNT) * BLOCK_SIZE;
    const marker = await tryListen('127.0.0.1', first);
    if (marker === undefined) continue;
    marker.unref();
    for (let port = first + 1; port < first + BLOCK_SIZE; port += 1) reserved.push(port);
    return;
  }
  throw new Error('all test ports are reserved');
}

function tryListen(host: string, port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', () => resolve(undefined)).listen(port, host, () => resolve(server));
  });
}

async function isFree(host: string, port: number): Promise<boolean> {
  const server = await tryListen(host, port);
  if (server === undefined) return false;
  await new Promise((resolve) => server.close(resolve));
  return await new Promise((resolve) => {
    const socket = createSocket('udp4');
    socket.once('error', () => socket.close(() => resolve(false)));
    socket.bind(port, host, () => socket.close(() => resolve(true)));
  });
}
