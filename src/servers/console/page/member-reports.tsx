/**
 * Shows a member's own status next to what other nodes report about it. All queries go through the node that serves the
 * page.
 */
import type { JSX } from 'preact';
import { errorMessage } from '../../../model/text/error-text.ts';
import { type ClusterState, voterNames } from '../view/cluster-state.ts';
import type { NodeLabels } from '../view/node-labels.ts';
import { formatDuration } from '../../../model/text/durations.ts';
import { countText, formatExpiry } from '../view/times.ts';
import { type PolledResult, usePolled } from './use-polled.ts';
import { callNode, NoResponseError } from './calls.ts';
import { useNodeLabels } from './hooks.ts';
import { LoadState } from './load-state.tsx';

/** The polling interval. It is long because each request requires a connection between two nodes. */
const POLL_INTERVAL_MS = 10_000;
const WITNESSES_MAX = 5;

/** The fields of `funk.v1.Status` that this view uses. */
interface Status {
  readonly state: string;
  readonly stateForMs: number;
  readonly role: string;
  readonly term: number;
  readonly leaderId: string;
  readonly shardsOwned: number;
  readonly holdsLease: boolean;
  readonly appliedIndex: number;
  readonly room: string;
  readonly ailment: string;
  readonly version: string;
  readonly loopDelayMs: number;
  readonly certificateEndsInMs: number;
}

export function SelfReport({ name }: { readonly name: string }): JSX.Element {
  const labels = useNodeLabels();
  const polled = usePolled(
    (signal) => callNode<{ status: Status }>('funk.v1.Node/GetStatus', {}, { signal, node: name }),
    { subject: name, everyMs: POLL_INTERVAL_MS },
  );
  return (
    <div>
      <h2>Reported by this member</h2>
      <LoadState polled={polled} />
      {polled.response !== undefined && (
        <table class="pairs">
          <tbody>
            {statusRows(polled.response.status, labels).map(([title, text]) => (
              <tr key={title}>
                <th scope="row">{title}</th>
                <td>{text}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </div>
  );
}

function statusRows(status: Status, labels: NodeLabels): readonly (readonly [title: string, text: string])[] {
  const { room: diskSpace, ailment: problem, certificateEndsInMs: certificateMs } = status;
  return [
    ['State', `${status.state} for ${formatDuration(status.stateForMs, 'short')}`],
    ['Role', `${status.role}, term ${status.term}`],
    ['Leader', labels.of(status.leaderId) || 'none'],
    ['Lease', status.holdsLease ? 'held' : 'none (cannot serve shards)'],
    ['Shards', countText(status.shardsOwned)],
    ['Applied log index', countText(status.appliedIndex)],
    ['Event loop delay (p99)', `${status.loopDelayMs.toFixed(1)} ms`],
    ['Disk space', diskSpace === 'enough' || diskSpace === '' ? 'sufficient' : diskSpace],
    ...(problem === ''
      ? []
      : [['Problem', problem === 'disk' ? 'disk writes are stalling' : 'the machine is overloaded'] as const]),
    ...(certificateMs === 0 ? [] : [['Certificate expiry', formatExpiry(certificateMs)] as const]),
    ['Version', status.version],
  ];
}

interface Witness {
  readonly name: string;
  /** The member's state, or undefined if the queried node has no record of the member. */
  readonly state: string | undefined;
  /** The time since the queried node last heard from the member, or -1 if it never has. */
  readonly heardMsAgo: number;
  readonly seconds: number | undefined;
  readonly problem?: string;
}

interface ReportedMember {
  readonly serfState: string;
  readonly heardMsAgo: number;
}

async function queryWitness(name: string, about: string, signal: AbortSignal): Promise<Witness> {
  const trip = callNode<{ seconds: number }>('funk.v1.Node/RoundTrip', { from: name, to: about }, { signal }).then(
    ({ seconds }) => seconds,
    () => undefined,
  );
  try {
    const { members } = await callNode<{ members: ReportedMember[] }>(
      'funk.v1.Node/ListMembers',
      { name: escapeRegExp(about) },
      { signal, node: name },
    );
    const [found] = members;
    return { name, state: found?.serfState, heardMsAgo: found?.heardMsAgo ?? -1, seconds: await trip };
  } catch (error) {
    if (error instanceof NoResponseError) throw error;
    const problem = errorMessage(error);
    return { name, state: undefined, heardMsAgo: -1, seconds: await trip, problem };
  }
}

/** Escapes text for use in a regular expression. */
function escapeRegExp(text: string): string {
  return text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');
}

/** Chooses the nodes to query, preferring the node that serves the page, then voters, and then other nodes. */
function chooseWitnesses({ node, members }: ClusterState, about: string): readonly string[] {
  const voters = voterNames({ members });
  const rank = (name: string): number => (name === node.id ? 0 : voters.includes(name) ? 1 : 2);
  return members
    .filter(({ name, status, tags }) => name !== about && status === 'alive' && tags['ep.clusterfunk.management'])
    .map(({ name }) => name)
    .sort((a, b) => rank(a) - rank(b))
    .slice(0, WITNESSES_MAX);
}

export function PeerReports({
  name,
  clusterState,
}: {
  readonly name: string;
  readonly clusterState: ClusterState;
}): JSX.Element {
  const witnesses = chooseWitnesses(clusterState, name);
  const labels = useNodeLabels();
  const reports: PolledResult<readonly Witness[]> = usePolled(
    (signal) => Promise.all(witnesses.map((witness) => queryWitness(witness, name, signal))),
    { subject: name, refreshOn: witnesses.join(), everyMs: POLL_INTERVAL_MS },
  );
  return (
    <div>
      <h2>Seen by other members</h2>
      <LoadState polled={reports} />
      {witnesses.length === 0 ? (
        <p class="quiet">No other nodes are available.</p>
      ) : (
        <table class="list">
          <thead>
            <tr>
              <th scope="col">Node</th>
              <th scope="col">State</th>
              <th scope="col">Last contact</th>
              <th scope="col">Estimated RTT</th>
            </tr>
          </thead>
          <tbody>
            {(reports.response ?? []).map((witness) => (
              <tr key={witness.name}>
                <th scope="row">{labels.of(witness.name)}</th>
                {witness.problem === undefined ? (
                  <>
                    <td>
                      <span class={`state ${witness.state ?? ''}`}>{witness.state || 'unknown'}</span>
                    </td>
                    <td>{witness.heardMsAgo < 0 ? 'never' : `${formatDuration(witness.heardMsAgo, 'short')} ago`}</td>
                  </>
                ) : (
                  <td colSpan={2} class="failed">
                    {witness.problem}
                  </td>
                )}
                <td>{witness.seconds === undefined ? 'unknown' : `${(witness.seconds * 1_000).toFixed(2)} ms`}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </div>
  );
}
