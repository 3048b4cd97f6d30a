import type { JSX } from 'preact';

import { api, ask, type Schemas } from '../api/client';
import { useLive } from '../api/live';
import { everywhere, unanswered, wholeMesh } from '../api/outboxes';
import { Remedy } from '../parts/conditions';
import { Head } from '../parts/head';
import { type Shape, Sign } from '../parts/icon';
import { namesOf, OnlyOne, OutboxTag, Unanswered } from '../parts/outboxes';
import { Part } from '../parts/states';
import { root } from '../router';
import { now, second, span } from '../time';
import { capital, count, list } from '../words';
import '../style/doctor.css';

type Report = Schemas['DoctorReport'];
type Finding = Schemas['DoctorFinding'];

const levels: readonly { level: Finding['level']; title: string; shape: Shape }[] = [
  { level: 'error', title: 'Errors', shape: 'dead' }, { level: 'warning', title: 'Warnings', shape: 'failed' }, { level: 'ok', title: 'Passed', shape: 'done' },
];

/** The findings of jetmesh doctor, the worst first. */
export function Doctor(): JSX.Element {
  const all = wholeMesh.value;
  const live = useLive(`doctor ${String(all)}`, (signal) => ask(api.GET('/api/v1/admin/outbox/doctor', { signal, ...(all && everywhere()) })), { every: (r) => (r.running ? 1 : unanswered(r.asked).length > 0 ? 10 : 30) * second });
  const starting = live.value?.running && !live.value.asOf; // no outbox has finished its first checks, so none is missing yet
  const report = starting ? undefined : live.value;
  const title = report?.asOf ? verdict(report) : live.error ? 'Doctor' : 'Running checks…';
  const worst = levels.find(({ level }) => report?.findings.some((f) => f.level === level) || (level === 'warning' && unanswered(report?.asked).length > 0));
  const text = report?.asOf && `Checked ${span(now.value - Date.parse(report.asOf))} ago, with ${all ? "each admin server's" : "the admin server's"} Postgres and NATS users.${report.running ? ' Checking again…' : ''}`;
  return (
    <>
      <Head tab="Doctor" title={<span role="status">{title}</span>} text={text} shape={worst?.shape} live={live} />
      <OnlyOne />
      <Unanswered of={report?.asked} brief />
      <Part live={live} what="the findings" rows={8}>{({ findings }) => !starting && levels.map(({ level, title, shape }) => {
        const found = findings.filter((f) => f.level === level);
        const rows = <ul class="findings">{found.map((f, i) => <Row key={i} finding={f} shape={shape} />)}</ul>;
        if (level === 'ok') return found.length > 0 && <details key={level} class="fold"><summary><h2 class="inline">{count(found.length, 'check')} passed</h2></summary>{rows}</details>;
        return found.length > 0 && (
          <section key={level} class="sec" aria-labelledby={level}>
            <div class="sec-head"><h2 id={level}>{title}</h2></div>
            {rows}
          </section>
        );
      })}</Part>
    </>
  );
}

function verdict({ errors, warnings, asked }: Report): string {
  const found = [errors > 0 && count(errors, 'error'), warnings > 0 && count(warnings, 'warning')].filter((text) => text !== false);
  if (found.length > 0) return `Doctor found ${list(found)}.`;
  return unanswered(asked).length > 0 ? `Doctor could not check ${namesOf(unanswered(asked))}.` : 'All checks passed.';
}

function Row({ finding: f, shape }: { finding: Finding; shape: Shape }): JSX.Element {
  return (
    <li>
      <Sign shape={shape} />
      <h3 class="mono">{f.check}{f.subject && <span>{f.subject}</span>}<OutboxTag name={f.outbox} /></h3>
      <div>
        <p><Remedy text={f.found} /></p>
        {(f.advice ?? f.runbook) && <p><Remedy text={capital(f.advice ?? '')} /> {f.runbook && <a class="link" href={root + f.runbook} target="_blank" rel="noreferrer">Runbook</a>}</p>}
      </div>
    </li>
  );
}
