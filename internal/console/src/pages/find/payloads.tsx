import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';

import { api, ask, Problem } from '../../api/client';
import { everywhere, unanswered } from '../../api/outboxes';
import { Icon } from '../../parts/icon';
import { OutboxTag, Unanswered } from '../../parts/outboxes';
import { seesOnlyOwnEvents } from '../../parts/owntrace';
import { Ago, At } from '../../parts/when';
import { link } from '../../router';

/** An event whose payload has the text. */
interface Hit { aggregate: string; type: string; to: string; at: string; outbox: string | undefined }

type Page = Awaited<ReturnType<typeof read>>;

const lists = ['published', 'events'] as const;

async function read(list: typeof lists[number], payloadText: string, cursor: string | undefined, signal: AbortSignal) {
  const options = { params: { query: { payloadText, ...(cursor ? { cursor } : {}) } }, signal, ...everywhere() };
  const page = list === 'events' ? await ask(api.GET('/api/v1/admin/outbox/events', options)) : await ask(api.GET('/api/v1/admin/outbox/published-events', options));
  const hits = page.items.map((e): Hit => ({
    aggregate: `${e.aggregateType ?? ''}/${e.aggregateId ?? ''}`, type: e.eventType, to: link(list, e.id, { outbox: e.outbox }), outbox: e.outbox,
    at: ('writtenAt' in e ? e.writtenAt : undefined) ?? e.createdAt,
  }));
  return { hits, nextCursor: page.nextCursor, searchedTo: page.searchedTo, asked: page.asked };
}

/** The next page of each list, with all hits so far. */
function further(text: string, before: readonly Page[], signal: AbortSignal): Promise<Page[]> {
  return Promise.all(lists.filter((list) => list === 'events' || !seesOnlyOwnEvents()).map(async (list, i) => {
    const last = before[i];
    if (last && !last.nextCursor) return last;
    const page = await read(list, text, last?.nextCursor, signal);
    return { ...page, hits: [...last?.hits ?? [], ...page.hits] };
  }));
}

/** The aggregates whose events have a text in their payloads, the latest first. */
export function InPayloads({ text }: { text: string }): JSX.Element {
  const [pages, setPages] = useState<readonly Page[]>([]);
  const [problem, setProblem] = useState<Problem>();
  const [busy, setBusy] = useState(true);
  useEffect(() => {
    if (!busy) return;
    const stop = new AbortController();
    setProblem(undefined);
    void further(text, pages, stop.signal).then(setPages, (e: unknown) => e instanceof Problem && setProblem(e)).finally(() => setBusy(false));
    return () => stop.abort();
    // eslint-disable-next-line react-hooks/exhaustive-deps -- each press reads one more page
  }, [busy]);

  const hits = pages.flatMap((p) => p.hits).sort((a, b) => Date.parse(b.at) - Date.parse(a.at));
  const latest = [...Map.groupBy(hits, (h) => h.aggregate).values()].flatMap((all) => all.slice(0, 1));
  const more = pages.some((p) => p.nextCursor);
  const back = pages.flatMap((p) => p.searchedTo ?? []).sort((a, b) => Date.parse(b) - Date.parse(a))[0];
  const whole = pages.every((p) => unanswered(p.asked).length === 0);
  return (
    <section class="sec" aria-labelledby="payloads">
      <div class="sec-head"><h2 id="payloads">In payloads</h2></div>
      <Unanswered of={pages.find((p) => unanswered(p.asked).length > 0)?.asked} />
      {latest.length > 0 && (
        <ul class="found">
          {latest.map((h) => (
            <li key={h.aggregate}>
              <Icon name="events" /><a href={link('find', { id: h.aggregate })}><b>{h.aggregate}</b> <OutboxTag name={h.outbox} /></a>
              <span class="dim clip">in <a class="link" href={h.to}>{h.type}</a></span><span class="dim" /><span class="faint num"><Ago at={h.at} /></span>
            </li>
          ))}
        </ul>
      )}
      <p class="pager" role="status">
        <span>
          {problem ? `Payloads were not searched. ${problem.message}`
            : busy ? 'Searching…'
            : <>{latest.length === 0 && 'No match. '}{back ? <>Searched back to <At at={back} />.</> : whole && !more && 'All payloads were searched.'}</>}
        </span>
        {more && <button class="btn" type="button" disabled={busy} onClick={() => setBusy(true)}>Search further</button>}
      </p>
    </section>
  );
}
