/** Generates shell completion scripts from the declarations of the commands. */
import { type Command, Help } from 'commander';

export const SHELLS = ['bash', 'zsh'] as const;
export type Shell = (typeof SHELLS)[number];

/** Offers the candidates, or file names if there are none. */
const ADAPTERS: Readonly<Record<Shell, { readonly head: string; readonly tail: string }>> = {
  bash: {
    head: '# Load this with: source <(funkctl completion bash)',
    tail: `_funkctl() {
  local candidates= typed=() line=\${COMP_LINE:0:COMP_POINT} current
  # COMP_WORDS is also split at colons, as in host:port.
  read -ra typed <<<"$line"
  [[ $line == *[[:space:]] ]] && typed+=('')
  current=\${typed[\${#typed[@]} - 1]}
  _funkctl_candidates "\${typed[@]:1}"
  COMPREPLY=($(compgen -W "$candidates" -- "$current"))
}
complete -o default -F _funkctl funkctl`,
  },
  zsh: {
    head: '#compdef funkctl\n# Load this with: source <(funkctl completion zsh)',
    tail: `_funkctl() {
  local candidates=
  _funkctl_candidates "\${(@)words[2,CURRENT]}"
  if [[ -n $candidates ]]; then compadd -- \${=candidates}; else _files; fi
}
(( $+functions[compdef] )) || { autoload -Uz compinit && compinit; }
if [[ $funcstack[1] == _funkctl ]]; then _funkctl "$@"; else compdef _funkctl funkctl; fi`,
  },
};

/** The part that both shells run. It takes the words up to the cursor, and sets `candidates`. */
const SEARCH = `_funkctl_candidates() {
  local verb= commands= options= valued= choices=
  _funkctl_describe ''
  while [ $# -gt 1 ]; do
    case " $valued " in
      *" $1 "*)
        if [ $# -eq 2 ]; then _funkctl_values "$verb $1"; return; fi
        shift ;;
      *) _funkctl_describe "$verb $1" ;;
    esac
    shift
  done
  case \${1-} in
    -*) candidates=$options ;;
    *) candidates=$commands$choices ;;
  esac
}`;

export function completionScript(funkctl: Command, shell: Shell): string {
  const help = new Help();
  const commands: string[] = [];
  const values: string[] = [];
  const visit = (command: Command, path: string, spellings: readonly string[]): void => {
    const lineage = ancestry(command);
    const declared = lineage.flatMap(({ options }) => options);
    const options = new Set(lineage.flatMap((one) => help.visibleOptions(one)).flatMap(({ long }) => long ?? []));
    const valued = declared.filter(({ required }) => required).flatMap(({ short, long }) => [short, long]);
    const children = help.visibleCommands(command).map((child) => child.name());
    const choices = command.registeredArguments.flatMap(({ argChoices }) => argChoices ?? []);
    const variables = { commands: children, options: [...options], valued: valued.filter(Boolean), choices };
    const assignments = Object.entries(variables).map(([name, words]) => `${name}='${words.join(' ')}'`);
    commands.push(`    ${spellings.map((one) => `'${one}'`).join('|')}) verb='${path}' ${assignments.join(' ')} ;;`);
    for (const { long, argChoices } of declared)
      if (argChoices !== undefined) values.push(`    '${path} ${long}') candidates='${argChoices.join(' ')}' ;;`);
    for (const child of command.commands) {
      const names = [child.name(), ...child.aliases()].map((name) => `${path} ${name}`);
      visit(child, `${path} ${child.name()}`, names);
    }
  };
  visit(funkctl, '', ['']);
  const lookup = (name: string, cases: readonly string[]): string =>
    [`${name}() {`, '  case $1 in', ...cases, '  esac', '}'].join('\n');
  const { head, tail } = ADAPTERS[shell];
  return `${[head, lookup('_funkctl_describe', commands), lookup('_funkctl_values', values), SEARCH, tail].join('\n')}\n`;
}

function ancestry(command: Command): Command[] {
  return command.parent === null ? [command] : [command, ...ancestry(command.parent)];
}
