/** Displays the member list. It is redrawn in place on a terminal, and otherwise printed again after each change. */
import { formatEndpoint } from '../../src/model/endpoint.ts';
import type { NodeEvent } from '../../src/model/node/node-event.ts';
import type { MemberView, NodeView } from '../../src/model/node/node-view.ts';
import { TAG_ROLE, TAG_SERVICE_NAME } from '../../src/model/gossip/tags.ts';
import { printable } from '../../src/model/text/printed-text.ts';
import { formatDuration } from '../../src/model/text/durations.ts';

/** The part of a node handle that the view uses. */
export interface ViewedNode {
  view(): NodeView;
  now(): number;
  subscribe(listener: (event: NodeEvent) => void): () => void;
}

export interface Screen {
  readonly isTTY?: boolean;
  readonly rows?: number;
  write(text: string): unknown;
}

/** The redraw delay. Changes arrive in bursts, so they are coalesced into one redraw. */
const DRAW_DEBOUNCE_MS = 250;
/** The interval at which the displayed ages are refreshed. */
const REDRAW_EVERY_MS = 5_000;
const CLEAR = '\u001b[H\u001b[2J';
/** The number of lines reserved for the title, the column headings, blank lines, and the count of omitted members. */
const RESERVED_LINES = 5;

export class LiveView {
  readonly #node: ViewedNode;
  readonly #screen: Screen;
  readonly #showsAll: boolean;
  #drawn = '';
  #drawTimer: NodeJS.Timeout | undefined;
  #refreshTimer: NodeJS.Timeout | undefined;
  #unsubscribe: () => void = () => undefined;

  /** With `showsAll`, the view also includes members that have left or failed. */
  constructor(node: ViewedNode, screen: Screen, { showsAll }: { readonly showsAll: boolean }) {
    this.#node = node;
    this.#screen = screen;
    this.#showsAll = showsAll;
  }

  start(): void {
    this.#unsubscribe = this.#node.subscribe(() => this.#scheduleDraw());
    if (this.#screen.isTTY === true) this.#refreshTimer = setInterval(() => this.#draw(), REDRAW_EVERY_MS);
    this.#draw();
  }

  stop(): void {
    this.#unsubscribe();
    clearTimeout(this.#drawTimer);
    clearInterval(this.#refreshTimer);
  }

  #scheduleDraw(): void {
    this.#drawTimer ??= setTimeout(() => {
      this.#drawTimer = undefined;
      this.#draw();
    }, DRAW_DEBOUNCE_MS);
  }

  #draw(): void {
    const isTerminal = this.#screen.isTTY === true;
    const rowsMax = isTerminal ? Math.max(1, (this.#screen.rows ?? 24) - RESERVED_LINES) : Number.POSITIVE_INFINITY;
    const facts = { view: this.#node.view(), now: isTerminal ? this.#node.now() : undefined };
    const text = liveText(facts, { showsAll: this.#showsAll, rowsMax });
    if (!isTerminal && text === this.#drawn) return;
    this.#drawn = text;
    this.#screen.write(isTerminal ? `${CLEAR}${text}` : `${text}\n`);
  }
}

interface Facts {
  readonly view: NodeView;
  /** The current time. If undefined, ages are omitted, so that the text changes only when the members do. */
  readonly now: number | undefined;
}

export function liveText({ view, now }: Facts, how: { readonly showsAll: boolean; readonly rowsMax: number }): string {
  const isPresent = ({ status }: MemberView): boolean => status !== 'left' && status !== 'failed';
  const members = view.members.filter((member) => how.showsAll || isPresent(member));
  const heading = ['NODE', 'STATE', 'SERVICE', 'KIND', 'ADDRESS', ...(now === undefined ? [] : ['KNOWN'])];
  const rows = members
    .slice(0, how.rowsMax)
    .map((member) => [
      member.name,
      member.status,
      member.tags.get(TAG_SERVICE_NAME) ?? '-',
      member.tags.get(TAG_ROLE) ?? '-',
      formatEndpoint(member.address),
      ...(now === undefined ? [] : [formatDuration(now - member.knownSince, 'short')]),
    ]);
  const left = members.length - rows.length;
  const counts = `${view.members.filter(isPresent).length} present, ${view.members.length} known`;
  const lines = [
    `${printable(view.id)} of ${printable(view.clusterName)}: ${counts}`,
    '',
    ...aligned([heading, ...rows]),
  ];
  return `${[...lines, ...(left > 0 ? [`and ${left} more`] : [])].join('\n')}\n`;
}

function aligned(rows: readonly (readonly string[])[]): string[] {
  const clean = rows.map((row) => row.map(printable));
  const widths = (clean[0] ?? []).map((_, column) => Math.max(...clean.map((row) => (row[column] ?? '').length)));
  return clean.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  );
}
