/**
 * Preloaded into the processes of `npm test` under Wine. Wine 8 has no socket option TCP_KEEPIDLE, so a socket fails to connect if keep-alive was enabled
 * on it before, as `fetch` does. Windows has had the option since version 1709.
 */
import { Socket } from 'node:net';

Socket.prototype.setKeepAlive = function setKeepAlive(this: Socket): Socket {
  return this;
};
