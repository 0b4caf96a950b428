/** Builds the cluster state that the console would have for a node with a given view. */
import type { ClusterStateMessage } from '../../../../src/servers/console/view/messages.ts';
import { type ClusterState, withMessage } from '../../../../src/servers/console/view/cluster-state.ts';
import type { NodeView } from '../../../../src/model/node/node-view.ts';
import { ClusterStateFeed } from '../../../../src/servers/console/cluster-state-feed.ts';
import { FakeNodeHandle, type FakeViewOptions, fakeView } from '../../../fake-node-handle.ts';
import { failTest } from '../../../fake-failures.ts';

export const WALL = 1_700_000_000_000;

export function pictureOf(view: NodeView): ClusterState {
  const feed = new ClusterStateFeed({
    handle: new FakeNodeHandle(view),
    reportFailure: failTest,
    wall: () => WALL,
    facts: () => ({ version: '1.2.3', certificate: null }),
  });
  let picture: ClusterState | undefined;
  feed.open((message) => {
    picture = withMessage(picture, JSON.parse(message) as ClusterStateMessage);
  })();
  if (picture === undefined) throw new Error('the feed begins with the whole picture');
  return picture;
}

export function fakePicture(options: FakeViewOptions): ClusterState {
  return pictureOf(fakeView(options));
}
