/**
 * A grpc-js server with default options, whose only method responds with as many zero bytes as the request names. The
 * arguments are its port and, for TLS, a key and a certificate.
 */
import { type handleUnaryCall, Server, ServerCredentials } from '@grpc/grpc-js';

const [port, key, certificate] = process.argv.slice(2);
const ZEROS = Buffer.alloc(16 * 1024 * 1024);
const unchanged = (bytes: Buffer): Buffer => bytes;
const respond: handleUnaryCall<Buffer, Buffer> = ({ request }, callback) =>
  callback(null, ZEROS.subarray(0, request.readUInt32BE()));
const credentials =
  key === undefined || certificate === undefined
    ? ServerCredentials.createInsecure()
    : ServerCredentials.createSsl(null, [{ private_key: Buffer.from(key), cert_chain: Buffer.from(certificate) }]);

const server = new Server();
server.register('/bench.Empty/Call', respond, unchanged, unchanged, 'unary');
server.bindAsync(`127.0.0.1:${port}`, credentials, (error) => {
  if (error !== null) throw error;
  process.stdout.write('listening\n');
});
