import type { ComponentChildren, JSX } from 'preact';

import type { Group } from './groups';
import { gist } from '../../words';

/** The pattern of a group's errors: what differs from one to the next is left out. */
function Pattern({ text }: { text: string }): JSX.Element {
  return <>{text.split('*').map((part, i) => <>{i > 0 && <i>…</i>}{part}</>)}</>;
}

/** A real error of a group, in one line. Without the permission to read it, its pattern. */
export function SampleError({ group: g }: { group: Group }): JSX.Element {
  return g.sampleError ? <>{gist(g.sampleError)}</> : <Pattern text={g.error || g.errorCode} />;
}

/** A whole error. What its group leaves out is pale, so that one sees what they have in common. */
export function ErrorText({ text, pattern }: { text: string | undefined; pattern: string }): JSX.Element {
  return <pre class="error-text soft" tabIndex={0}>{text ? marked(text, pattern) : <Pattern text={pattern} />}</pre>;
}

function marked(text: string, pattern: string): ComponentChildren {
  const out: ComponentChildren[] = [];
  let at = 0;
  for (const part of pattern.split('*')) {
    const next = part === '' ? (out.length ? text.length : 0) : text.indexOf(part, at);
    if (next < 0) return text; // shortened, or of another one
    if (next > at) out.push(<mark>{text.slice(at, next)}</mark>);
    out.push(text.slice(next, next + part.length));
    at = next + part.length;
  }
  if (at < text.length) out.push(<mark>{text.slice(at)}</mark>);
  return out;
}
