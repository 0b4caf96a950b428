/** One end of a tunnel, as `ssh -L` opens it. Each of the two arguments is a loopback port or a Unix socket's path. */
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';

const [from = '', to = ''] = process.argv.slice(2);

function addressOf(text: string): { readonly path: string } | { readonly host: string; readonly port: number } {
  return text.startsWith('/') ? { path: text } : { host: '127.0.0.1', port: Number(text) };
}

createServer({ noDelay: true }, (near) => {
  pipeline(near, connect({ ...addressOf(to), noDelay: true }), near, () => undefined);
}).listen(addressOf(from), () => console.log('listening'));
