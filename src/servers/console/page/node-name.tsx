/** Shows a node's label on one line, with its ID as a tooltip. */
import type { JSX } from 'preact';

interface NodeNameProps {
  readonly id: string;
  readonly label: string;
}

/** A long host name is truncated, but not the part of the ID that distinguishes the nodes on that host. */
export function NodeName({ id, label }: NodeNameProps): JSX.Element {
  const [name, suffix] = label === id ? [id] : label.split(' ');
  return (
    <span class="node-name" title={label === id ? id : `${id} on ${name}`}>
      <span>{name}</span>
      {suffix !== undefined && ` ${suffix}`}
    </span>
  );
}

export function NodeLink({ id, label }: NodeNameProps): JSX.Element {
  return (
    <a href={`#/member/${encodeURIComponent(id)}`}>
      <NodeName id={id} label={label} />
    </a>
  );
}
