/**
 * A module that is preloaded into the `npm test` processes under Wine. Wine 8 lacks the TCP_KEEPIDLE socket option, so
 * a socket fails to connect if keep-alive was enabled on it first, as `fetch` does. Windows has supported the option
 * since version 1709.
 */
import { Socket } from 'node:net';

Socket.prototype.setKeepAlive = function setKeepAlive(this: Socket): Socket {
  return this;
};
