import type { ComponentChildren, JSX } from 'preact';

import { Icon, Sign } from '../../parts/icon';
import { link } from '../../router';
import { clock, exactClock, full, second, span } from '../../time';
import { folded, type Moment, type Told } from './moments';

const pause = 2 * second;

/** What happened, in order, in words. */
export function Life({ moments, end }: { moments: readonly Moment[]; end?: ComponentChildren }): JSX.Element {
  const told = folded(moments);
  return (
    <ol class="life">
      {told.map((m, i) => {
        const before = told[i - 1];
        const idle = before ? first(m).at - endOf(last(before)) : 0;
        return (
          <>
            {idle > pause && <Wait key={`w${i}`}>{span(idle)} {first(m).attempt && last(before ?? m).row === first(m).row ? 'until the next attempt' : 'later'}</Wait>}
            {'alike' in m ? <Alike key={i} all={m.alike} /> : <One key={i} m={m} />}
          </>
        );
      })}
      {end && <Wait>{end}</Wait>}
    </ol>
  );
}

const first = (t: Told): Moment => ('alike' in t ? (t.alike[0] as Moment) : t);
const last = (t: Told): Moment => ('alike' in t ? (t.alike.at(-1) as Moment) : t);
const endOf = (m: Moment): number => m.at + (m.took && m.title !== 'Sent to NATS' ? m.took : 0);

function Wait({ children }: { children: ComponentChildren }): JSX.Element {
  return <li class="wait"><span /><span /><span>{children}</span></li>;
}

function Clock({ m }: { m: Moment }): JSX.Element {
  const today = /^\d\d:/.test(clock(m.at));
  return <time dateTime={m.iso} title={full(m.iso)}>{today ? exactClock(m.iso) : clock(m.at)}</time>;
}

function About({ m }: { m: Moment }): JSX.Element | null {
  return m.about ? <span class="dim"><a href={link(m.about.page, m.about.id)}>{m.about.name}</a>: </span> : null;
}

function One({ m }: { m: Moment }): JSX.Element {
  return (
    <li>
      <Clock m={m} />
      {m.shape ? <Sign shape={m.shape} /> : <Icon name={m.icon ?? 'events'} />}
      <div>
        <About m={m} />
        <b>{m.to?.[1] ? <a href={link(...m.to)}>{m.title}</a> : m.title}</b> <span class="dim">{m.text}</span>
        {m.quote && <span class="who"> <q>{m.quote}</q></span>}
        {m.dead?.map((seq) => <span key={seq} class="dim"> · <a href={link('dead-letters', seq)}>dead letter {seq}</a></span>)}
        {m.error && <pre class="error-text soft">{m.error}</pre>}
        {m.stack && <details><summary>Stack trace</summary><pre class="error-text soft">{m.stack}</pre></details>}
      </div>
      <span class="took">{m.took !== undefined && span(m.took)}</span>
    </li>
  );
}

function Alike({ all }: { all: readonly Moment[] }): JSX.Element {
  const [a, z] = [all[0] as Moment, all.at(-1) as Moment];
  const took = all.reduce((n, m) => n + (m.took ?? 0), 0);
  return (
    <li>
      <Clock m={a} />
      <Sign shape="failed" />
      <div>
        <details>
          <summary>{a.about && `${a.about.name}: `}{a.row} failed with the same error, attempts {a.attempt} {all.length === 2 ? 'and' : 'to'} {z.attempt}</summary>
          <span class="dim">{all.map((m) => `${clock(m.at)} ${m.text ?? ''}`.trim()).join(', ')}</span>
        </details>
      </div>
      <span class="took">{took > 0 && span(took)}</span>
    </li>
  );
}
