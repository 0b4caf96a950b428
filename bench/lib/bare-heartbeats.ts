/**
 * Measures the minimum cost of heartbeats in Node.js. A `leader` writes 80 bytes to each `follower` at Raft's heartbeat
 * rate, and the followers echo them.
 */
import { connect, createServer, type Socket } from 'node:net';
import { DEFAULT_RAFT_CONFIG } from '../../src/core/raft/config.ts';

const AT = { host: '127.0.0.1', port: 23_000 };

if (process.argv[2] === 'leader') {
  const followers: Socket[] = [];
  const heartbeat = Buffer.alloc(80);
  createServer({ noDelay: true }, (socket) => followers.push(socket.resume())).listen(AT, () =>
    process.stdout.write('listening\n'),
  );
  setInterval(() => {
    for (const socket of followers) socket.write(heartbeat);
  }, DEFAULT_RAFT_CONFIG.heartbeatMs);
} else {
  const socket = connect({ ...AT, noDelay: true });
  socket.on('data', (bytes) => socket.write(bytes));
}
