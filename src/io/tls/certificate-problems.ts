/**
 * Checks whether other nodes that use the same CA file would reject a node's certificate, and explains why. A rejected
 * certificate would cut the node off from its cluster.
 */
import { X509Certificate } from 'node:crypto';
import { Duplex } from 'node:stream';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { clusterTls } from './secure-options.ts';
import type { TlsMaterial } from './tls-identity.ts';
import { CLIENT_AUTH, SERVER_AUTH } from './trust-anchors.ts';
import { meetsPeerRules } from './node-certificates.ts';

interface Files {
  readonly caFile: string;
  readonly certFile: string;
}

/**
 * Resolves with the cause and the remedy, or with undefined if the certificate is usable. `now` is in Unix
 * milliseconds.
 */
export async function certificateProblem(
  material: TlsMaterial,
  { caFile, certFile }: Files,
  now: number,
): Promise<string | undefined> {
  const own = new X509Certificate(material.certificate);
  const subject = `the certificate in ${certFile}`;
  // A certificate without the extended key usage extension is valid for all purposes.
  const uses: readonly string[] = own.keyUsage ?? [SERVER_AUTH, CLIENT_AUTH];
  if (!uses.includes(SERVER_AUTH) || !uses.includes(CLIENT_AUTH))
    return (
      `${subject} is not valid for both server and client use: ` +
      'issue it with the extended key usages serverAuth and clientAuth'
    );
  if (now < Date.parse(own.validFrom))
    return `${subject} is not valid before ${own.validFrom}: check the clocks on this machine and the CA`;
  if (!meetsPeerRules(own.toLegacyObject(), material.peerRules))
    return `${subject} does not match --peer-trusted-ca-file, --peer-cert-allowed-cn or --peer-cert-allowed-hostname`;
  const code = await handshakeFailure(material);
  if (code === undefined) return undefined;
  if (/UNABLE_TO_|SELF_SIGNED|SIGNATURE_FAILURE/.test(code))
    return (
      `${subject} is not signed by a CA in ${caFile}: add its CA to ` +
      `${caFile}, or append the intermediate CAs to ${certFile}`
    );
  const remedy = code === 'CERT_HAS_EXPIRED' ? 'renew the CA that has expired' : 'check it with "openssl verify"';
  return `${subject} fails verification against ${caFile} (${code}): ${remedy}`;
}

/**
 * Performs an in-memory handshake with the certificate on both ends, so that OpenSSL applies all its rules in both
 * directions. Resolves with the error code if the handshake fails.
 */
function handshakeFailure(material: TlsMaterial): Promise<string | undefined> {
  const { servername, checkServerIdentity, ...context } = clusterTls({ ...material, isNode: () => true });
  const [near, far] = connectedPair();
  return new Promise<string | undefined>((resolve) => {
    const fail = (error: NodeJS.ErrnoException): void => resolve(error.code ?? error.message);
    createServer({ ...context, requestCert: true, rejectUnauthorized: false })
      .on('secureConnection', (socket: TLSSocket) => {
        socket.on('error', fail);
        resolve(socket.authorized ? undefined : String(socket.authorizationError));
      })
      .on('tlsClientError', fail)
      .emit('connection', far);
    connect({ ...context, servername, checkServerIdentity, socket: near }).on('error', fail);
  }).finally(() => {
    near.destroy();
    far.destroy();
  });
}

function connectedPair(): readonly [Duplex, Duplex] {
  const endFacing = (other: () => Duplex): Duplex =>
    new Duplex({
      read: () => undefined,
      write: (chunk: Buffer, _encoding, done) =>
        void setImmediate(() => {
          other().push(chunk);
          done();
        }),
    });
  const near: Duplex = endFacing(() => far);
  const far: Duplex = endFacing(() => near);
  return [near, far];
}
