/** Renders the screen of `funkctl top`: the cluster's health, its nodes with their shards, and recent events. */
import { stripVTControlCharacters } from 'node:util';
import type { ClusterMember, NodeStatus, WatchChange } from '../../src/client.ts';
import { TAG_ZONE } from '../../src/model/gossip/tags.ts';
import type { Severity } from '../../src/model/health/finding.ts';
import { type ClusterFacts, FAILURE_CONFIRMATION_MS, toleratedFailures } from '../../src/model/health/cluster-facts.ts';
import { diagnoseCluster } from '../../src/model/health/verdict.ts';
import { clusterFacts, listedMember } from './cluster-facts.ts';
import { styled } from './colors.ts';
import { stateWord } from '../../src/model/node/member-list.ts';
import { formatDuration } from '../../src/model/text/durations.ts';
import { memberState } from './commands/members.ts';
import { withHostColumn } from './host-names.ts';
import { NodeNames } from '../../src/model/text/node-names.ts';
import { printable } from './output.ts';
import { WatchNarrator } from './watch-narrator.ts';

/** The maximum number of event lines to retain. */
const EVENT_LINES_MAX = 100;
/** The number of event lines shown below the nodes, if there is enough space. */
const EVENT_ROWS = 6;
const BAR_MAX = 20;

const MARKS: Readonly<Record<Severity, string>> = {
  fault: styled(['red', 'bold'], 'Critical'),
  warning: styled(['yellow', 'bold'], 'Warning'),
  notice: styled(['cyan', 'bold'], 'Note'),
  healthy: styled(['green', 'bold'], 'Healthy'),
};

/** The state of the cluster as reported by the watched node. */
export class TopState {
  readonly #members: Map<string, ClusterMember> = new Map();
  readonly #shards: Map<string, number> = new Map();
  readonly #eventLines: string[] = [];
  /** Maps each node that has lost all its shards to the time when that happened. */
  readonly #lostShardsAt: Map<string, number> = new Map();
  #narrator: WatchNarrator = new WatchNarrator();
  #status: NodeStatus | undefined;
  #lastChangeAt = 0;
  #isSynced = false;

  /** Prepares for a new watch, which starts by sending the full state. */
  begin(): void {
    this.#narrator = new WatchNarrator();
    this.#isSynced = false;
  }

  /** Applies a change that was received at `at`, in milliseconds since the Unix epoch. */
  applyChange(change: WatchChange, at: number): void {
    this.#lastChangeAt = at;
    const lines = this.#narrator.linesFor(change);
    if (this.#isSynced) this.#eventLines.push(...lines.map((line) => `${clockText(at)} ${printable(line)}`));
    this.#eventLines.splice(0, this.#eventLines.length - EVENT_LINES_MAX);
    switch (change.kind) {
      case 'status':
        this.#status = change.status;
        break;
      case 'members':
        this.#members.clear();
        for (const member of change.members) this.#members.set(member.name, member);
        break;
      case 'member':
        this.#members.set(change.member.name, change.member);
        break;
      case 'memberRemoved':
        this.#members.delete(change.name);
        break;
      case 'shardMap':
        for (const [node, since] of this.#lostShardsAt)
          if (at - since >= FAILURE_CONFIRMATION_MS) this.#lostShardsAt.delete(node);
        for (const node of this.#shards.keys()) this.#lostShardsAt.set(node, at);
        this.#shards.clear();
        for (const { nodeId, shardCount } of change.shardMap.owners) this.#shards.set(nodeId, shardCount);
        for (const node of this.#shards.keys()) this.#lostShardsAt.delete(node);
        break;
      case 'synced':
        this.#isSynced = true;
        break;
      // Deltas were not requested, and settings and notices appear only as event lines.
      case 'shardMapDelta':
      case 'shardSettings':
      case 'notice':
        break;
    }
  }

  /** The management addresses of live members, which serve as fallbacks. */
  get others(): readonly string[] {
    return [...this.#members.values()]
      .filter(({ serfState, managementAddress }) => serfState === 'alive' && managementAddress !== '')
      .map(({ managementAddress }) => managementAddress);
  }

  /**
   * Returns the input for the health rules, or undefined until the node has sent its initial state. `at` is in
   * milliseconds since the Unix epoch.
   */
  facts(at: number): ClusterFacts | undefined {
    const status = this.#status;
    if (status === undefined) return undefined;
    const listed = [...this.#members.values()].map((member) => {
      const lostShardsMs = at - (this.#lostShardsAt.get(member.name) ?? Number.NEGATIVE_INFINITY);
      const isDoubtful = member.serfState === 'alive' && lostShardsMs < FAILURE_CONFIRMATION_MS;
      return listedMember(member, isDoubtful ? { isDoubtful } : {});
    });
    return clusterFacts(status, listed, this.#shards, at - this.#lastChangeAt);
  }

  /** Renders the screen. `problem` explains why updates have stopped, and is undefined while they are arriving. */
  lines(
    at: number,
    { rows, columns }: { readonly rows: number; readonly columns: number },
    problem?: string,
  ): readonly string[] {
    const facts = this.facts(at);
    const status = this.#status;
    if (facts === undefined || status === undefined) return [printable(problem ?? 'Asking the cluster …')];
    const age = formatDuration(at - this.#lastChangeAt);
    const names = new NodeNames(facts.members);
    const head = [
      `${styled('bold', printable(status.clusterName))}, as ${printable(names.nameOf(facts.node))} sees it, ${clockText(at)}`,
      ...(problem === undefined ? [] : [styled('red', `This data is ${age} old: ${printable(problem)}`)]),
      '',
      ...findingLines(facts, columns),
      '',
      ...joinToFit(
        factTexts(facts, status).map((text) => names.inPlaceOfIds(text)),
        columns,
      ),
      '',
    ];
    const recentEvents = this.#eventLines.slice(-EVENT_ROWS).map((line) => line.slice(0, columns));
    // Account for lines that the terminal wraps onto several rows. Printing more rows than fit would scroll the health
    // summary off the screen.
    const headRows = head.reduce((sum, line) => sum + countRows(line, columns), 0);
    const available = Math.max(1, rows - headRows - recentEvents.length - 4);
    return [
      ...head,
      ...this.#memberLines(available, columns),
      ...(recentEvents.length === 0 ? [] : ['', ...recentEvents]),
    ];
  }

  #memberLines(available: number, columns: number): readonly string[] {
    const most = Math.max(1, ...this.#shards.values());
    // List unresponsive nodes first, because a large cluster does not fit on the screen.
    const members = [...this.#members.values()].sort(
      (a, b) => Number(a.serfState === 'alive') - Number(b.serfState === 'alive') || (a.name < b.name ? -1 : 1),
    );
    const cells = members.slice(0, available).map(({ name, role, serfState, isDrained, isRemoved, tags }) => {
      const shards = this.#shards.get(name) ?? 0;
      const state = stateWord({ status: memberState({ serfState, isDrained }), isRemoved });
      return [name, role, state, tags[TAG_ZONE] ?? '-', String(shards)].map(printable);
    });
    const ids = members.map(({ name }) => name);
    const table = [['NODE', 'ROLE', 'STATE', 'ZONE', 'SHARDS'], ...cells];
    const rows = withHostColumn(table, 'HOST', ids, NodeNames.fromTags(members));
    const widths = rows[0]?.map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0))) ?? [];
    const barMax = Math.max(0, Math.min(BAR_MAX, columns - widths.reduce((sum, width) => sum + width + 2, 1)));
    const lines = rows.map((row, at) => {
      const bar = at === 0 ? '' : '█'.repeat(Math.round((barMax * Number(row[4])) / most));
      const line = [...row, bar]
        .map((cell, column) => (column === 4 ? cell.padStart(widths[column] ?? 0) : cell.padEnd(widths[column] ?? 0)))
        .join('  ')
        .slice(0, columns - 1)
        .trimEnd();
      if (members[at - 1]?.isDrained === true) return styled('yellow', line);
      return row[2] === 'alive' || row[2] === 'STATE' ? line : styled('red', line);
    });
    return members.length > available ? [...lines, `and ${members.length - available} more`] : lines;
  }
}

function findingLines(facts: ClusterFacts, columns: number): readonly string[] {
  return diagnoseCluster(facts).flatMap(({ severity, text, advice, forMs }) => {
    const since = forMs === undefined ? '' : ` For ${formatDuration(forMs)}.`;
    const words = `${printable(text)}${since}${advice === '' ? '' : ` ${printable(advice)}`}`;
    return wrapWords(words, columns - 2).map((line, at) => (at === 0 ? `${MARKS[severity]}: ${line}` : `  ${line}`));
  });
}

function factTexts(facts: ClusterFacts, { term, restartPermit, shardCount }: NodeStatus): readonly string[] {
  const { members, leader, isMoving } = facts;
  const voters = members.filter(({ isVoter }) => isVoter).length;
  const alive = members.filter(({ status }) => status === 'alive').length;
  const spare = toleratedFailures(facts);
  return [
    leader === '' ? 'no leader' : `leader ${printable(leader)}, term ${term}`,
    `${voters} voters${spare === undefined ? '' : spare < 0 ? ', no majority' : `, ${spare} can fail`}`,
    `${alive} of ${members.length} members alive`,
    `${shardCount} shards${isMoving ? ', some moving' : ''}`,
    ...(restartPermit === null ? [] : [`${printable(restartPermit.nodeId)} is restarting`]),
  ];
}

/** Joins the texts into lines, fitting as many on each line as possible. */
function joinToFit(texts: readonly string[], columns: number): readonly string[] {
  const lines: string[] = [];
  for (const text of texts) {
    const longer = `${lines.at(-1)} | ${text}`;
    if (lines.length > 0 && longer.length < columns) lines[lines.length - 1] = longer;
    else lines.push(text);
  }
  return lines;
}

function countRows(line: string, columns: number): number {
  return Math.max(1, Math.ceil(stripVTControlCharacters(line).length / columns));
}

/** Wraps the text, leaving space for a label at the start of the first line. */
function wrapWords(text: string, width: number): readonly string[] {
  const lines = [''];
  for (const word of text.split(' ')) {
    const last = lines.at(-1) ?? '';
    const available = lines.length === 1 ? width - 'Critical: '.length : width;
    if (last !== '' && last.length + 1 + word.length > available) lines.push(word);
    else lines[lines.length - 1] = last === '' ? word : `${last} ${word}`;
  }
  return lines;
}

function clockText(at: number): string {
  return new Date(at).toTimeString().slice(0, 8);
}
