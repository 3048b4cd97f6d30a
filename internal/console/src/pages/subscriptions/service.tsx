import type { JSX } from 'preact';

import { CancelButtons, runName } from '../../actions/cancel';
import { api, ask, type Schemas } from '../../api/client';
import { useLive } from '../../api/live';
import { inScope } from '../../api/outboxes';
import { Remedy } from '../../parts/conditions';
import { CountWords, listed } from '../../parts/counts';
import { Sign } from '../../parts/icon';
import { displayName } from '../../parts/names';
import { Mark } from '../../parts/status';
import { Ago } from '../../parts/when';
import { link } from '../../router';
import { now, second } from '../../time';
import { count, list } from '../../words';

export type Service = Schemas['Service'];

const mostRuns = 3;

/** The services by name. */
export function useServices(): ReadonlyMap<string, Service> {
  const live = useLive('services', (signal) => ask(api.GET('/api/v1/admin/outbox/services', { signal, ...inScope() })));
  return new Map(live.value?.items.map((s) => [s.name, s]));
}

export function isStopped(s: Service): boolean {
  return s.name !== '' && !s.withheld && s.processes.length === 0;
}

interface Props {
  name: string;
  service: Service | undefined;
  /** The page shows only this service, and so all about it. */
  whole: boolean;
  /** A pane beside it says what to do. */
  withoutRemedy?: boolean;
}

/** Stands above the subscribers of a service: its events, its processes, and the handlers that have run longest. */
export function ServiceHead({ name, service: s, whole, withoutRemedy }: Props): JSX.Element {
  const stopped = s && isStopped(s);
  return (
    <div class="service">
      <div class="service-top">
        <h3>{name ? <a href={link('subscriptions', { service: name })}><span class="faint">Service</span> {name}</a> : 'Without a known service'}</h3>
        {stopped && <Mark shape={s.health.level === 'attention' ? 'dead' : 'failed'}>not running</Mark>}
        {s?.states && <span class="dim"><CountWords of={listed(s.states, s.consumers)} states={['waiting', 'running', 'retrying', 'exhausted']} /></span>}
      </div>
      {stopped && !withoutRemedy && !s.health.subscription && s.health.remedy && <p class="dim"><Remedy text={s.health.remedy} /></p>}
      {s && s.processes.length > 0 && <Processes all={s.processes} open={whole} />}
      {s && <Runs all={whole ? s.running : s.running.slice(0, mostRuns)} named />}
      {s && !whole && s.running.length > mostRuns && <p><a class="link" href={link('subscriptions', { service: name })}>More running handlers</a></p>}
    </div>
  );
}

function Processes({ all, open }: { all: Service['processes']; open: boolean }): JSX.Element {
  const versions = [...new Set(all.map((p) => p.version))];
  const builds = new Set(all.flatMap((p) => p.build ?? [])).size;
  return (
    <details open={open}>
      <summary class="dim">{count(all.length, 'process', 'processes')}{builds > 1 && ` of ${builds} builds`}, with jetmesh {list(versions)}</summary>
      <ul class="processes">
        {all.map((p) => (
          <li key={p.instance}>
            <span class="mono">{p.instance}</span>{' '}
            <span class="dim">started <Ago at={p.startedAt} /> ago, {p.build && <>build <span class="mono">{p.build.slice(0, 8)}</span>, </>}jetmesh {p.version}{p.stopping && ', stopping'}</span>
          </li>
        ))}
      </ul>
    </details>
  );
}

/** A shorter run would probably end while its dialog is open. */
const cancellableAfter = 10 * second;

/** Running handlers, the longest first. named says the subscriber of each. With again, a long run can be cancelled. */
export function Runs({ all, named, of = [], again }: { all: Service['running']; named?: boolean; of?: readonly string[]; again?: () => void }): JSX.Element | null {
  if (all.length === 0) return null;
  return (
    <ul class="runs" aria-label="Handlers that have run longest">
      {all.map((run) => (
        <li class="need-s" key={[run.subscription, run.eventId, run.instance, run.attempt].join()}>
          <Sign shape={run.pastTimeout ? 'dead' : 'running'} />
          <div>
            <span class="dim">
              {named && `${displayName(run.subscription)}: `}<a class="link" href={link('events', run.eventId)}>{runName(run, all)}</a> has been running
              for <b><Ago at={run.since} /></b> on {run.instance}{run.pastTimeout && ', past its timeout'}
            </span>
            {again && run.canCancel && now.value - Date.parse(run.since) >= cancellableAfter && <div class="btns"><CancelButtons run={run} of={of} name={runName(run, all)} after={again} /></div>}
          </div>
        </li>
      ))}
    </ul>
  );
}
