import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

import { act, ActButton } from '../../actions/act';
import { api, ask, askRecord, type Schemas } from '../../api/client';
import { useLive } from '../../api/live';
import { say } from '../../frame/toast';
import { Pane } from '../../parts/beside';
import { Sign } from '../../parts/icon';
import { Part } from '../../parts/states';
import { Mark } from '../../parts/status';
import { Ago } from '../../parts/when';
import { go, link } from '../../router';
import { edit } from './form';
import { inputOf, receiverName, type Rule, sentence } from './rules';

const base = '/api/v1/admin/outbox/notification-rules/{id}';
const right = 'outbox:notification-rule:update';

/** One rule: whom it tells of what, and whether that works. */
export function RulePane({ id, changed }: { id: string; changed: () => void }): JSX.Element {
  const live = useLive(`rule ${id}`, (signal) => askRecord(api.GET(base, { params: { path: { id } }, signal })));
  const rule = live.value?.value;
  const again = () => {
    live.again();
    changed();
  };
  const text = rule && <><p><Mark shape={rule.enabled ? 'done' : 'skipped'}>{rule.enabled ? 'enabled' : 'disabled'}</Mark></p><p class="dim">{sentence(rule)}</p></>;
  return (
    <Pane name={rule?.name ?? 'Rule'} text={text} back={{ href: link('notifications'), word: 'Notifications' }} live={live}>
      {live.error?.status === 404 && !live.value
        ? <p class="dim">This rule no longer exists.</p>
        : <Part live={live} what="this rule">{({ value, etag }) => <Whole rule={value} etag={etag} again={again} />}</Part>}
    </Pane>
  );
}

function Whole({ rule, etag, again }: { rule: Rule; etag: string | undefined; again: () => void }): JSX.Element {
  const header = (key: string) => ({ 'Idempotency-Key': key, ...(etag ? { 'If-Match': etag } : {}) });
  const turn = () => act({
    title: rule.enabled ? `Disable ${rule.name}?` : `Enable ${rule.name}?`, text: rule.enabled ? 'The rule sends no notifications until it is enabled again.' : 'The rule sends notifications for new failures.', button: rule.enabled ? 'Disable' : 'Enable', reason: 'none',
    run: ({ key }) => ask(api.PUT(base, { params: { path: { id: rule.id }, header: header(key) }, body: { ...inputOf(rule), enabled: !rule.enabled } })),
    done: { text: `${rule.enabled ? 'Disabled' : 'Enabled'} ${rule.name}` }, after: again,
  });
  const remove = () => act({
    title: `Delete ${rule.name}?`, text: 'Its pending notifications will not be sent. This cannot be undone.', button: 'Delete rule', danger: true, reason: 'none',
    run: async ({ key }) => {
      await ask(api.DELETE(base, { params: { path: { id: rule.id }, header: header(key) } }));
      go(link('notifications'));
    },
    done: { text: `Deleted ${rule.name}` }, after: again,
  });
  return (
    <>
      <Test key={rule.updatedAt} rule={rule}>
        <ActButton permission={right} onClick={() => edit(rule, etag, again)}>Edit…</ActButton>
        <ActButton permission={right} onClick={turn}>{rule.enabled ? 'Disable…' : 'Enable…'}</ActButton>
        <ActButton danger permission={right} onClick={remove}>Delete…</ActButton>
      </Test>
      <p class="faint">Updated <Ago at={rule.updatedAt} /> ago{rule.updatedBy && ` by ${rule.updatedBy}`}.</p>
    </>
  );
}

type Result = Schemas['NotificationTest']['items'][number];

/** Its receivers, and after a test what became of it at each. */
function Test({ rule, children }: { rule: Rule; children: JSX.Element[] }): JSX.Element {
  const [results, setResults] = useState<readonly Result[]>();
  const [busy, setBusy] = useState(false);
  const test = async () => {
    setBusy(true);
    setResults(undefined);
    try {
      setResults((await ask(api.POST(`${base}/test`, { params: { path: { id: rule.id } } }))).items);
    } catch (e) {
      say({ text: (e as Error).message, bad: true });
    } finally {
      setBusy(false);
    }
  };
  return (
    <>
      <div class="btns">
        <ActButton icon="bell" main permission={right} not={busy ? 'A test is being sent.' : rule.receivers.length === 0 && 'This rule has no receivers.'} onClick={() => void test()}>{busy ? 'Sending…' : 'Send test'}</ActButton>
        {children}
      </div>
      <section class="sec" aria-label="Receivers" aria-live="polite">
        <div class="sec-head"><h3>Receivers</h3>{results && <span class="faint">test results</span>}</div>
        <ul class="stack-s">{(results ?? rule.receivers).map((to, i) => (
          <li class="need-s" key={i}>
            {'sent' in to ? <Sign shape={to.sent ? 'done' : 'dead'} label={to.sent ? 'sent' : 'not sent'} /> : <Sign shape="pending" />}
            <div>{receiverName(rule.receivers[i] ?? to)}{'sent' in to && (to.sent ? <span class="dim"> was sent a test. Check that it arrived.</span> : <p class="is-dead">{to.error ?? 'The test could not be sent.'}</p>)}</div>
          </li>
        ))}</ul>
        {rule.receivers.length === 0 && <p class="dim">This rule has no receivers.</p>}
      </section>
    </>
  );
}
