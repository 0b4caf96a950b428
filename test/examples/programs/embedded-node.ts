/** The node that is embedded in a client example's process when `with-embedded-node.ts` runs the example. */
import { FunkNode } from 'funknode';
import { IS_SECURED } from './variant.ts';

export const embeddedNode: FunkNode | undefined =
  process.env['EXAMPLE_PROGRAM'] === undefined
    ? undefined
    : new FunkNode({ interface: '10.0.0.1', bootstrap: true, nodeId: 'n1', secure: IS_SECURED });
await embeddedNode?.start();
await embeddedNode?.ready();
