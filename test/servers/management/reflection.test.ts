/** Tests gRPC server reflection, with a client that is built from the protocol's definition. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { Client, credentials, status } from '@grpc/grpc-js';
import protobuf from 'protobufjs';
import descriptor from 'protobufjs/ext/descriptor.js';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { type ServedNode, serve } from './cluster-of-two.ts';

const PROTOCOL = protobuf.parse(`
  syntax = "proto3";
  message Request {
    string host = 1;
    oneof message_request {
      string file_by_filename = 3;
      string file_containing_symbol = 4;
      ExtensionRequest file_containing_extension = 5;
      string all_extension_numbers_of_type = 6;
      string list_services = 7;
    }
  }
  message ExtensionRequest { string containing_type = 1; int32 extension_number = 2; }
  message Response {
    string valid_host = 1;
    Request original_request = 2;
    oneof message_response { Files files = 4; Services services = 6; Error error = 7; }
  }
  message Files { repeated bytes descriptors = 1; }
  message Services { repeated Service service = 1; }
  message Service { string name = 1; }
  message Error { int32 code = 1; string message = 2; }
`).root;

interface Response {
  readonly validHost?: string;
  readonly originalRequest?: object;
  readonly files?: { readonly descriptors: readonly Buffer[] };
  readonly services?: { readonly service: readonly { readonly name: string }[] };
  readonly error?: { readonly code: number; readonly message: string };
}

function fileNames({ files }: Response): string[] {
  const type = descriptor.FileDescriptorProto;
  return files?.descriptors.map((bytes) => String(type.toObject(type.decode(bytes))['name'])) ?? [];
}

for (const version of ['v1', 'v1alpha'])
  describe(`server reflection ${version}`, () => {
    let node: ServedNode;
    let client: Client;
    before(async () => {
      node = await serve(new FakeNodeHandle(fakeView({ id: 'n1' })));
      client = new Client(node.address, credentials.createInsecure());
    });
    after(async () => {
      client.close();
      await node.server.close();
    });

    /** Sends the requests in one call. A buffer is sent as it is. */
    async function reflect(...requests: object[]): Promise<Response[]> {
      const [requestType, responseType] = [PROTOCOL.lookupType('Request'), PROTOCOL.lookupType('Response')];
      const stream = client.makeBidiStreamRequest(
        `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`,
        (request: object) => (Buffer.isBuffer(request) ? request : Buffer.from(requestType.encode(request).finish())),
        (bytes) => responseType.toObject(responseType.decode(bytes)),
      );
      for (const request of requests) stream.write(request);
      return (await stream.end().toArray()) as Response[];
    }

    it('lists every service, and repeats the request', async () => {
      const request = { host: 'n1', listServices: '' };
      const [response] = await reflect(request);
      assert.deepEqual(response?.services?.service.map(({ name }) => name).sort(), [
        'clusterpb.ClusterLeaderService',
        ...['Kv', 'Node', 'Operations', 'Ownership', 'Security'].map((name) => `funk.v1.${name}`),
        'grpc.health.v1.Health',
        'managepb.ClusterManagement',
      ]);
      assert.deepEqual([response.validHost, response.originalRequest], ['n1', request]);
    });

    it('finds a file by its name, or by any symbol in it', async () => {
      const files = {
        'funk.v1.Node': 'funk_v1.proto',
        'funk.v1.WatchResponse': 'funk_v1.proto',
        'funk.v1.Status.leader_id': 'funk_v1.proto',
        'managepb.ClusterManagement.AddNode': 'managepb.proto',
        'grpc.health.v1.HealthCheckResponse.ServingStatus': 'grpc_health_v1.proto',
      };
      const bySymbol = await reflect(...Object.keys(files).map((name) => ({ fileContainingSymbol: name })));
      assert.deepEqual(bySymbol.flatMap(fileNames), Object.values(files));
      const byName = await reflect(...Object.values(files).map((name) => ({ fileByFilename: name })));
      assert.deepEqual(byName.flatMap(fileNames), Object.values(files));
    });

    it("names a map's entry type as protoc does, because grpcurl rejects the file otherwise", async () => {
      const [response] = await reflect({ fileContainingSymbol: 'grpc.health.v1.Health' });
      const file = Buffer.concat(response?.files?.descriptors ?? []).toString('latin1');
      // The name appears once in the field, and once in the nested type.
      assert.deepEqual(file.match(/Statuses\w*/g), ['StatusesEntry', 'StatusesEntry']);
    });

    it('responds with an error to what it does not know, and continues the call', async () => {
      const unknown = [
        ...['funk.v1.Node.Nothing', 'funk.v1', 'constructor', ''].map((name) => ({ fileContainingSymbol: name })),
        { fileByFilename: '__proto__' },
        { fileContainingExtension: { containingType: 'funk.v1.Status', extensionNumber: 1_000 } },
        { allExtensionNumbersOfType: 'funk.v1.Status' },
      ];
      const responses = await reflect(...unknown, {}, { listServices: '' });
      const codes = responses.map(({ error }) => error?.code);
      assert.deepEqual(codes, [...unknown.map(() => status.NOT_FOUND), status.UNIMPLEMENTED, undefined]);
    });

    it('responds to more requests than it buffers', async () => {
      const responses = await reflect(...Array.from({ length: 100 }, () => ({ fileByFilename: 'funk_v1.proto' })));
      assert.equal(responses.filter(({ files }) => files !== undefined).length, 100);
    });

    it('rejects malformed messages, and keeps serving', async () => {
      // These have a wire type that does not exist, a truncated string, and deeply nested groups.
      for (const bytes of [Buffer.of(0x7e, 1), Buffer.of(0x22, 9, 0x61), Buffer.alloc(100_000, 0x7b)])
        await assert.rejects(reflect(bytes, bytes), { code: status.INTERNAL, details: /^Error deserializing request/ });
      assert.equal((await reflect({ listServices: '' })).length, 1);
    });
  });
