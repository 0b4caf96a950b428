/** Relates node IDs to host names, because people know their machines by name, and a generated ID tells them nothing. */
import { parseHealthReport } from '../health/health-report.ts';
import { parseHostName } from '../node/node-location.ts';
import { TAG_HEALTH, TAG_HOST } from '../gossip/tags.ts';

export const GENERATED_ID: RegExp = /^[\da-f]{16}$/;
/** Matches a generated ID in a sentence, but not as part of a key or a longer name. */
export const ID_IN_TEXT: RegExp = /(?<![\w./-])[\da-f]{16}(?![\w/-]|\.\w)/g;
/** The text that precedes an argument of a command. */
const IN_COMMAND = /funkctl [a-z -]*$/;

export interface NamedNode {
  readonly name: string;
  readonly hostName?: string | undefined;
}

export class NodeNames {
  readonly #hosts: Map<string, string | undefined> = new Map();
  /** The IDs for each host name, which is in lowercase. */
  readonly #nodes: Map<string, string[]> = new Map();

  constructor(members: readonly NamedNode[]) {
    for (const { name, hostName } of members) {
      this.#hosts.set(name, hostName);
      // A node whose ID is its host name does not publish that name again.
      const key = (hostName ?? name).toLowerCase();
      const onHost = this.#nodes.get(key) ?? [];
      onHost.push(name);
      this.#nodes.set(key, onHost);
    }
  }

  static fromTags(
    members: readonly { readonly name: string; readonly tags: Readonly<Record<string, string>> }[],
  ): NodeNames {
    const reports = members.flatMap(({ tags }) => tags[TAG_HEALTH] ?? []).map(parseHealthReport);
    const lastSeen = new Map<string, string | undefined>(
      reports.flatMap((one) => one.lastSeen).map(({ node, hostName }) => [node, hostName]),
    );
    return new NodeNames(
      members.map(({ name, tags }) => ({ name, hostName: parseHostName(tags[TAG_HOST]) ?? lastSeen.get(name) })),
    );
  }

  /** Returns the host name to show beside an ID. An ID that someone has chosen needs none. */
  hostOf(id: string): string | undefined {
    return GENERATED_ID.test(id) ? this.#hosts.get(id) : undefined;
  }

  /** Returns the nodes that a command's argument can mean. An ID takes precedence over a host name. */
  candidates(argument: string): readonly string[] {
    if (this.#hosts.has(argument)) return [argument];
    const onHost = this.#nodes.get(argument.toLowerCase()) ?? [];
    // IDs are case-sensitive, but one that differs only in case makes a host name ambiguous.
    return onHost.some((id) => this.#hosts.get(id) !== undefined) ? onHost : [];
  }

  /** Returns the host name if it identifies this node and the ID is generated. Commands accept the result. */
  nameOf(id: string): string {
    const host = this.hostOf(id);
    const isUnique = host !== undefined && !this.#hosts.has(host) && this.#nodes.get(host.toLowerCase())?.length === 1;
    return isUnique ? host : id;
  }

  /** Replaces the IDs in a text with {@link nameOf}. `ID on web3` becomes `web3`. */
  inPlaceOfIds(text: string): string {
    return text.replace(new RegExp(`(${ID_IN_TEXT.source})(?: on ([\\w.-]*\\w))?`, 'g'), (all, id: string, on) => {
      const name = this.nameOf(id);
      return on === name ? name : `${name}${all.slice(id.length)}`;
    });
  }

  /** Adds the host name after each ID in a text, unless it is already there or the ID is part of a command. */
  besideIds(text: string): string {
    return text.replace(ID_IN_TEXT, (id, at: number) => {
      const host = this.hostOf(id);
      const isNeeded = host !== undefined && !text.includes(` on ${host} `) && !IN_COMMAND.test(text.slice(0, at));
      return isNeeded ? `${id} (${host})` : id;
    });
  }
}
