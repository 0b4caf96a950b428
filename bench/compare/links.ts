/** What lies between a program and its server: nothing, a delay, or a real proxy. */
import { once } from 'node:events';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { PeerProcess } from '../../test/peers/peer.ts';
import { freePort } from '../../test/support/ports.ts';
import { until } from '../../test/support/until.ts';
import { scratch } from '../lib/program.ts';
import { PROXY_FILE, ROOT_USER_FILE } from './certificates.ts';

/** With `embedded`, the program runs in the process of a node. */
export type Link = 'embedded' | 'direct' | 'nginx' | 'haproxy' | '10ms' | '300ms';

const HOST = '127.0.0.1';
const START_MS = 30_000;
/** By default, nginx replaces a connection after 1,000 requests or an hour, which a short case would not reach. */
const NGINX_CONNECTION_MS = 1_000;

interface Upstream {
  readonly address: string;
  readonly isGrpc: boolean;
  readonly isSecured: boolean;
}

export interface OpenLink {
  readonly address: string;
  close(): void;
}

export async function openLink(link: Link, upstream: Upstream): Promise<OpenLink> {
  if (link === 'embedded' || link === 'direct') return { address: upstream.address, close: () => undefined };
  if (link === 'nginx' || link === 'haproxy') return await startProxy(link, upstream);
  return await startDelay(upstream.address, Number.parseInt(link, 10));
}

/** Delays data and the end of a connection, but not TCP's handshake. */
async function startDelay(upstream: string, roundTripMs: number): Promise<OpenLink> {
  const { hostname, port } = new URL(`tcp://${upstream}`);
  const sockets = new Set<Socket>();
  const later = (action: () => void): unknown => setTimeout(action, roundTripMs / 2);
  function forward(from: Socket, to: Socket): void {
    sockets.add(from.setNoDelay());
    from.on('data', (data) => later(() => to.write(data)));
    from.on('end', () => later(() => to.end()));
    from.on('error', () => later(() => to.destroy()));
    from.on('close', () => sockets.delete(from));
  }
  const server = createServer({ allowHalfOpen: true }, (near) => {
    const far = connect({ host: hostname, port: Number(port), allowHalfOpen: true });
    forward(near, far);
    forward(far, near);
  });
  await once(server.listen(0, HOST), 'listening');
  return {
    address: `${HOST}:${(server.address() as AddressInfo).port}`,
    close() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

/** nginx terminates TLS, and presents the user's certificate to the server. */
function nginxConfig(listen: string, { address, isGrpc, isSecured }: Upstream): string {
  const module = isGrpc ? 'grpc' : 'proxy';
  const tls = `ssl_protocols TLSv1.3; ssl_certificate ${PROXY_FILE}; ssl_certificate_key ${PROXY_FILE};
    ${module}_ssl_protocols TLSv1.3;
    ${module}_ssl_certificate ${ROOT_USER_FILE}; ${module}_ssl_certificate_key ${ROOT_USER_FILE};`;
  return `daemon off; master_process off; user root; pid nginx.pid;
    events { worker_connections 1000; }
    http {
      access_log off;
      ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`).join(' ')}
      upstream backend { server ${address}; keepalive 32; }
      server {
        listen ${listen} ${isSecured ? 'ssl' : ''} ${isGrpc ? 'http2' : ''};
        keepalive_time ${NGINX_CONNECTION_MS}ms;
        proxy_http_version 1.1; proxy_set_header Connection "";
        ${isSecured ? tls : ''}
        location / { ${module}_pass ${isGrpc ? 'grpc' : 'http'}${isSecured ? 's' : ''}://backend; }
      }
    }\n`;
}

/** haproxy passes TLS through, and otherwise proxies each request. */
function haproxyConfig(listen: string, { address, isGrpc, isSecured }: Upstream): string {
  const protocol = isGrpc && !isSecured ? 'proto h2' : '';
  return `global
      maxconn 400
    listen proxy
      mode ${isSecured ? 'tcp' : 'http'}
      timeout connect 5s
      timeout client 50s
      timeout server 50s
      bind ${listen} ${protocol}
      server backend ${address} ${protocol}\n`;
}

async function startProxy(name: 'nginx' | 'haproxy', upstream: Upstream): Promise<OpenLink> {
  const port = await freePort();
  const address = `${HOST}:${port}`;
  const directory = mkdtempSync(join(scratch, `${name}-`));
  const file = join(directory, 'config');
  writeFileSync(file, name === 'nginx' ? nginxConfig(address, upstream) : haproxyConfig(address, upstream));
  const args = name === 'nginx' ? ['-p', directory, '-e', 'stderr', '-c', file] : ['-db', '-f', file];
  const proxy = new PeerProcess(name, args);
  async function isListening(): Promise<boolean> {
    if (proxy.hasEnded) throw new Error(`${name} has exited: ${proxy.output}`);
    const socket = connect(port, HOST);
    try {
      await once(socket, 'connect');
      return true;
    } catch {
      return false;
    } finally {
      socket.destroy();
    }
  }
  await until(`${name} listens`, isListening, START_MS);
  return { address, close: () => proxy.kill() };
}
