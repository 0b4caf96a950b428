/**
 * Tests a machine on two networks, where the cluster is on the network without the default route. The node must move to
 * that network.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  addOtherNetwork,
  addressOf,
  Namespaces,
  namespaceOf,
  skipWithoutNamespaces,
} from '../support/network-namespaces.ts';
import { freshClusterName, type LogLine, Scratch } from '../support/node-process.ts';

describe('a node on a machine with two networks', { skip: skipWithoutNamespaces() }, () => {
  it('joins on the network where the cluster is', async () => {
    using namespaces = new Namespaces(2);
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    addOtherNetwork(namespaces.prefix, 2);
    const first = scratch.start({ id: 'n1', cluster, interface: null, netns: namespaceOf(namespaces.prefix, 1) });
    await first.waitForState('Operational');
    const second = scratch.start({ id: 'n2', cluster, interface: null, netns: namespaceOf(namespaces.prefix, 2) });
    assert.match(await second.endpoint('ep.serf'), /^10\.92\./, 'first it stands where the default route leads');
    const isThere = ({ event, fields }: LogLine): boolean => event === 'memberJoined' && fields['member'] === 'n2';
    const { fields } = await first.waitFor('n2 joined', isThere);
    assert.equal(fields['address'], `${addressOf(2)}:7946`);
    await second.operationalUnder({ owners: 2 });
    assert.ok(!second.lines.some(({ event }) => event === 'clusterFounded'));
  });
});
