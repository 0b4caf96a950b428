/** A grpc-js server whose one method responds with as many zero bytes as its request says. */
import { promisify } from 'node:util';
import { type handleUnaryCall, Server, ServerCredentials } from '@grpc/grpc-js';

interface Material {
  readonly authorities: readonly string[];
  readonly key: string;
  readonly certificate: string;
}

const [address = '', path = '', tls] = process.argv.slice(2);
const ZEROS: Buffer = Buffer.alloc(65_536);

function securedCredentials(json: string): ServerCredentials {
  const { authorities, key, certificate } = JSON.parse(json) as Material;
  const pair = { private_key: Buffer.from(key), cert_chain: Buffer.from(certificate) };
  return ServerCredentials.createSsl(Buffer.from(authorities.join('')), [pair], true);
}

const same = (bytes: Buffer): Buffer => bytes;
const respond: handleUnaryCall<Buffer, Buffer> = ({ request }, callback) =>
  callback(null, ZEROS.subarray(0, request.readUInt16BE()));
// The management server does not collect these statistics either.
const server = new Server({ 'grpc.enable_channelz': 0 });
server.register(path, respond, same, same, 'unary');
const credentials = tls === undefined ? ServerCredentials.createInsecure() : securedCredentials(tls);
await promisify(server.bindAsync.bind(server))(address, credentials);
process.stdout.write('listening\n');
