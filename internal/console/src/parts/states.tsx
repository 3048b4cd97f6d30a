import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';

import type { Problem } from '../api/client';
import { isSilent } from '../frame/status';
import { now, span } from '../time';
import { Copy } from './copy';
import { Icon, type IconName, type Shape, Sign } from './icon';

/** A page or a part of it that has nothing to show, and why. */
export function State({ icon, shape, title, children }: { icon?: IconName; shape?: Shape; title: string; children?: ComponentChildren }): JSX.Element {
  return (
    <div class="state">
      {icon && <Icon name={icon} />}
      {shape && <Sign shape={shape} />}
      <h2>{title}</h2>
      {children}
    </div>
  );
}

/** Grey lines, but only after 300 ms: a quick answer needs none. */
export function Loading({ rows = 5 }: { rows?: number }): JSX.Element | null {
  const [late, setLate] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setLate(true), 300);
    return () => clearTimeout(timer);
  }, []);
  if (!late) return null;
  const widths = ['skel-b', 'skel-a', 'skel-c'];
  return (
    <table class="table" aria-busy="true" aria-label="Loading">
      <tbody>
        {Array.from({ length: rows }, (_, r) => <tr key={r}>{widths.map((_w, c) => <td key={c}><span class={`skel ${widths[(r + c) % 3] ?? ''}`} /></td>)}</tr>)}
      </tbody>
    </table>
  );
}

/** Why a part could not be read, and what helps. */
export function Failed({ what, error, again }: { what: string; error: Problem; again: () => void }): JSX.Element {
  if (error.status === 403) {
    return <State icon="key" title={`You do not have permission to view ${what}`}><p>{error.message} Ask an administrator for this permission.</p></State>;
  }
  if (error.status === 404 && error.code !== 'no_such_outbox') {
    return <State icon="clock" title="Not found"><p>It may have been purged after its retention period. Operator actions remain in the audit log.</p></State>;
  }
  return (
    <State shape="dead" title={`Could not load ${what}`}>
      <p>{error.message}{error.requestId && <> Request <span class="mono">{error.requestId}</span> <Copy text={error.requestId} what="the request id" /></>}</p>
      <button class="btn" type="button" onClick={again}>Try again</button>
    </State>
  );
}

interface Read<T> { value: T | undefined; error: Problem | undefined; stale: boolean; at: number; again: () => void }

/** A value that is being read: its grey lines, its error, or what it shows. What was read once stays, and says how old it is. */
export function Part<T>({ live, what, rows, children }: { live: Read<T>; what: string; rows?: number; children: (value: T) => ComponentChildren }): JSX.Element | null {
  if (live.value === undefined) return live.error ? <Failed what={what} error={live.error} again={live.again} /> : <Loading {...(rows ? { rows } : {})} />;
  return (
    <>
      {live.stale && !(live.error?.status === 0 && isSilent()) && (
        <Bar shape="failed" end={<button class="link" type="button" onClick={live.again}>Try again</button>}>
          {live.error?.message} This data is {span(now.value - live.at)} old.
        </Bar>
      )}
      {children(live.value)}
    </>
  );
}

export function Bar({ shape, kind = '', end, children }: { shape?: Shape; kind?: '' | 'is-bad' | 'is-info'; end?: ComponentChildren; children: ComponentChildren }): JSX.Element {
  return <div class={`bar ${kind}`}>{shape && <Sign shape={shape} />}<span>{children}</span>{end && <span class="end">{end}</span>}</div>;
}
