/** Options for the application that runs alongside a node, covering its start, its health check and its deployment. */
import { matching } from '../option-values.ts';
import { countOption, durationOption, option, type OptionTable, switchOption } from '../option.ts';
import type { ApplicationValues } from '../option-types.ts';

/**
 * Matches a valid health check. It rejects an address without `http://`, which would be run as a command and always
 * fail.
 */
const CHECK = /^(?![\w.-]+:\d+(?:\/\S*)?$).*\S.*$/;

export const APPLICATION_OPTIONS: OptionTable<ApplicationValues> = {
  waitForApp: switchOption(false, {
    group: 'Shards',
    libraryText:
      'take no shards until the application has published its first endpoint with `setEndpoint`. Call that once your server is listening, and before `ready`, which waits for shards',
    isSimulated: true,
    text: 'take no shards until an application has attached to this node with ownShards() or the Own stream. An embedded node waits for the first call to setEndpoint()',
  }),
  appCheck: option(matching(CHECK).optional(), {
    group: 'Shards',
    libraryText:
      "health check for the application; while it fails, the node's shards are moved to other nodes. A URL must respond with a status below 400, `heartbeat` requires a call to `heartbeat()` between checks, and a command must exit with 0",
    text: "health check for the application that runs alongside this node; while the check is failing, the node's shards are moved to other nodes",
    expected: 'an http://host:port/path URL, a command, or the word "heartbeat"',
    valueName: 'check',
    fallback: 'no check',
  }),
  appCheckInterval: durationOption([100, 600_000], 2_000, {
    group: 'Shards',
    text: 'interval between application health checks, which is also the timeout for each check',
  }),
  appCheckThreshold: countOption([2, 100], 3, {
    group: 'Shards',
    text: 'number of consecutive checks that must fail before shards are moved off the node; the same number must succeed before they are moved back',
  }),
  deployment: option(
    matching(/^[A-Za-z0-9._+-]{1,64}$/)
      .orInput('number')
      .optional(),
    {
      group: 'Shards',
      text: 'deployment that this node belongs to, such as a build number. During a rolling update, shards move only when their node stops, and they go to nodes in the newest deployment. Higher numbers are newer; non-numeric names are ordered by when they first appear',
      expected: 'a number, or a name containing only letters, digits, ".", "_", "+" and "-"',
      valueName: 'name',
      fallback: 'none',
    },
  ),
  healthzLease: durationOption([0, 86_400_000], 0, {
    group: 'Monitoring',
    text: 'make /healthz fail when this node has been without a lease for this long, so that a supervisor restarts the node; 0ms disables this check',
  }),
};
