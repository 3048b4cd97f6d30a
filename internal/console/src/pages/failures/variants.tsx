import type { JSX } from 'preact';

import { ActButton } from '../../actions/act';
import { many } from '../../actions/many';
import { tryOne } from '../../actions/try';
import { away } from '../../frame/status';
import { scopeOfGroup } from '../../parts/owntrace';
import { count, list, number } from '../../words';
import { codeOf, eventsOf, filterOf, type Group, lettersOf, variantOf, whichOf } from './groups';

/** The errors that a mixed group consists of, each with its own actions. */
export function Variants({ group: g, to, replayable, again }: { group: Group; to: string; replayable: boolean; again: () => void }): JSX.Element {
  const variants = (g.variants ?? []).map((v) => variantOf(g, v));
  const rest = g.total - variants.reduce((n, v) => n + v.total, 0);
  return (
    <section class="sec" aria-label="Variants">
      <div class="sec-head"><h3>This group mixes {number(g.variantCount ?? 0)} different errors</h3></div>
      <ul class="variants">
        {variants.map((v) => (
          <li key={v.variant}>
            <p><b>{v.variant === 'none' ? 'No code' : `Code ${codeOf(v.variant)}`}:</b> <Counts variant={v} /></p>
            {v.sampleError && <pre class="error-text soft" tabIndex={0}>{v.sampleError}</pre>}
            {g.subscription ? replayable && <DeadLetterActions variant={v} to={to} again={again} /> : g.status === 'failed' && <OwnActions variant={v} again={again} />}
          </li>
        ))}
      </ul>
      {rest > 0 && <p class="faint">{count(rest, 'more event has', 'more events have')} less frequent errors. Find them with the Error text filter.</p>}
    </section>
  );
}

function Counts({ variant: v }: { variant: Group }): JSX.Element {
  const events = count(v.total, 'event');
  const exhausted = v.exhausted > 0 && `${v.exhausted === v.total ? 'all' : number(v.exhausted)} exhausted`;
  if (!v.subscription) return <span class="dim"><a class="link" href={eventsOf(v)}>{events}</a>{exhausted && `, ${exhausted}`}</span>;
  return <span class="dim">{events}{exhausted && <>, <a class="link" href={lettersOf(v)}>{exhausted}</a></>}</span>;
}

/** Replays a group or a variant. If only some are exhausted, the others are left to their retries. */
export function replayEvents(g: Group, note: string | undefined, after: () => void): void {
  const some = g.exhausted > 0 && g.exhausted < g.total;
  many({ kind: 'replay events', choice: { filter: { ...filterOf(g), ...(some ? { exhausted: true } : {}) } }, which: whichOf(g, g.consumer), note, after });
}

function OwnActions({ variant: v, again }: { variant: Group; again: () => void }): JSX.Element {
  const gone = away().map((s) => s.name);
  const not = gone.length > 0 && `${list(gone)} ${gone.length > 1 ? 'are' : 'is'} unavailable.`;
  const replay = () => replayEvents(v, undefined, again);
  const skip = () => many({ kind: 'skip events', choice: { filter: filterOf(v) }, which: whichOf(v, v.consumer), note: 'Events with other errors are not skipped.', after: again });
  const one = () => tryOne({ ...filterOf(v), replayAll: v.total > 1 ? replay : undefined, after: again });
  const code = codeOf(v.variant);
  return (
    <div class="btns">
      <ActButton permission="outbox:event:replay" of={[v.consumer]} not={not} onClick={one}>Try one with {code}</ActButton>
      <ActButton permission="outbox:event:replay" of={[v.consumer]} not={not} onClick={replay}>Replay {number(v.exhausted || v.total)} × {code}…</ActButton>
      <ActButton permission="outbox:event:skip" of={[v.consumer]} not={not} onClick={skip}>Skip {number(v.total)} × {code}…</ActButton>
    </div>
  );
}

function DeadLetterActions({ variant: v, to, again }: { variant: Group; to: string; again: () => void }): JSX.Element | null {
  if (v.exhausted === 0) return null;
  const filter = { subscription: v.subscription, source: v.source, fingerprint: v.fingerprint, variant: v.variant, errorText: v.errorText, latest: true };
  const replay = () => many({ kind: 'replay dead letters', choice: { filter }, which: whichOf(v, to), after: again });
  return <div class="btns"><ActButton permission="outbox:dead-letter:replay" of={scopeOfGroup(v)} onClick={replay}>Replay {number(v.exhausted)} × {codeOf(v.variant)}…</ActButton></div>;
}
