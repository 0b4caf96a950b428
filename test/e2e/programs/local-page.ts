/** Requests a page from this machine's node, with the secret if there is one. As a program, it prints the page. */
import { get, type IncomingMessage } from 'node:http';
import { get as getSecurely } from 'node:https';
import { defaultCredentials } from '../../../src/client/secret-credentials.ts';
import { clusterTls } from '../../../src/io/tls/secure-options.ts';

export function getLocalPage(path: string, onResponse: (response: IncomingMessage) => void): void {
  const credentials = defaultCredentials();
  const options = { host: '127.0.0.1', port: 7950, path };
  if (credentials === undefined) get(options, onResponse);
  else getSecurely({ ...options, ...clusterTls(credentials) }, onResponse);
}

if (import.meta.main) getLocalPage(process.argv[2] ?? '/', (response) => response.pipe(process.stdout));
