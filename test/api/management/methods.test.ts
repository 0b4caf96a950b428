/** The compiler is the test here: each `@ts-expect-error` fails the build if its line stops being an error. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceDefinition } from '@grpc/grpc-js';
import {
  findPolicy,
  indexByMethod,
  METHODS,
  type MethodTable,
  type Services,
} from '../../../src/api/management/methods.ts';
import { loadProtos } from '../../../src/api/management/protos.ts';
import { drain } from '../../../src/servers/management/handlers/maintenance.ts';
import { roundTrip } from '../../../src/servers/management/handlers/gossip.ts';
import type { HandlerTable } from '../../../src/servers/management/services.ts';

type Drain = Services['funk.v1.Node']['Drain'];

/** These are the types that `npm run gen` would produce after a new RPC was added to a service. */
type WithNewMethod = Services & { readonly 'funk.v1.Node': { readonly NewMethod: Drain } };

describe('the table of management methods', () => {
  it('has a row for exactly the methods that the server offers', () => {
    const services: readonly ServiceDefinition[] = Object.values(loadProtos());
    const methods = services.flatMap((service) => Object.values(service).map(({ path }) => path.slice(1)));
    assert.deepEqual([...indexByMethod(METHODS).keys()].sort(), methods.sort());
  });

  it('has no row for the properties that every object has', () => {
    for (const name of ['constructor', 'funk.v1.Node/constructor', '__proto__/toString'])
      assert.equal(findPolicy(name), undefined);
  });

  it('does not compile without a row for a new method', () => {
    const NewMethod = { permission: 'read', mutates: false } as const;
    void ({
      ...METHODS,
      'funk.v1.Node': { ...METHODS['funk.v1.Node'], NewMethod },
    } satisfies MethodTable<WithNewMethod>);
    // @ts-expect-error NewMethod has no row
    void (METHODS satisfies MethodTable<WithNewMethod>);
  });

  it('does not compile without a matching handler for a new method', () => {
    type Table = HandlerTable<{ readonly service: { readonly Drain: Drain; readonly NewMethod: Drain } }>;
    void ({ service: { drain, newMethod: drain } } satisfies Table);
    // @ts-expect-error NewMethod has no handler
    void ({ service: { drain } } satisfies Table);
    // @ts-expect-error the handler takes another request type
    void ({ service: { drain, newMethod: roundTrip } } satisfies Table);
  });
});
