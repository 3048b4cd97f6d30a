import { type ComponentChildren, Fragment, type JSX } from 'preact';
import { useState } from 'preact/hooks';

import { Followeds } from '../actions/jobs';
import { several, shownOutbox } from '../api/outboxes';
import { useKeys } from '../keys';
import { Icon, Sign } from '../parts/icon';
import { Bar } from '../parts/states';
import { chosenOutbox, go, link, place } from '../router';
import { canLogOut, logOut, me } from '../session';
import { changeTheme } from '../theme';
import { now, span } from '../time';
import { number } from '../words';
import { allowed } from './allowed';
import { Dialogs, show } from './dialog';
import { Keys } from './keys';
import { OutageBars, ServerStatus } from './outage';
import { pages } from './pages';
import { Palette } from './palette';
import { share } from './share';
import { type Cause, isSilent, overview, trouble, useOverview } from './status';
import { OutboxSwitch, Unreachable, useOutboxes } from './switch';
import { Toasts } from './toast';

/** Pages that belong to another one in the navigation. */
const within: Record<string, string> = { audit: 'jobs', 'dead-letters': 'failures', flows: 'sagas', published: 'topics' };

export function Frame({ children }: { children: ComponentChildren }): JSX.Element {
  const here = place.value.path[0] ?? '';
  useOverview(here === '');
  const listed = useOutboxes();
  const find = () => show(<Palette />);
  const keys = () => show(<Keys />);
  const [more, setMore] = useState(false);
  useKeys({
    '/': find, '?': keys, t: changeTheme, Y: share,
    ...Object.fromEntries(allowed(pages).map((p) => [`g ${p.key}`, () => go(link(p.path))])),
  });
  return (
    <>
      <a class="skip-link" href="#main" onClick={(e) => { e.preventDefault(); document.getElementById('main')?.focus(); }}>Skip to content</a>
      <div class="app">
        <header class="side">
          <a class="brand" href={link()}><Icon name="mesh" />jetmesh{me.value?.environment ? <span class="environment" title={`${me.value.environment}, mesh ${me.value.mesh}`}>{me.value.environment}</span> : <span>{me.value?.mesh}</span>}</a>
          <OutboxSwitch />
          <button class="find" type="button" onClick={find}><Icon name="search" /><span class="clip">Search</span><kbd>/</kbd></button>
          <nav class={`nav ${more ? 'open' : ''}`} aria-label="Console">
            {allowed(pages).map((p) => (
              <a key={p.path} href={link(p.path)} class={p.more ? 'more' : ''} aria-current={(within[here] ?? here) === p.path ? 'page' : undefined} onClick={() => setMore(false)}>
                <Icon name={p.icon} />{p.word}<Count kinds={p.kinds} />
              </a>
            ))}
            <button type="button" class="only-small" aria-expanded={more} onClick={() => setMore(!more)}><Icon name="more" />More</button>
            {more && (
              <div class="mine only-small">
                <button type="button" onClick={changeTheme}><Icon name="theme" />Toggle theme</button>
                {canLogOut() && <button type="button" onClick={() => void logOut()}><Icon name="person" />Log out</button>}
              </div>
            )}
          </nav>
          <Parts />
          <div class="me">
            <span title={me.value?.person ? 'Your account' : 'Token name'}>{me.value?.name || 'Local access'}</span>
            {canLogOut() && <button class="btn btn-quiet" type="button" onClick={() => void logOut()}>Log out</button>}
            <button class="btn btn-quiet btn-icon" type="button" onClick={keys} aria-label="Keyboard shortcuts">?</button>
            <button class="btn btn-quiet btn-icon" type="button" onClick={changeTheme} aria-label="Toggle theme"><Icon name="theme" /></button>
          </div>
        </header>
        <main class="main" id="main" tabIndex={-1}>
          <Away />
          <Unreachable />
          <Followeds />
          {listed && <Fragment key={place.value.all ? '*' : chosenOutbox.value}>{children}</Fragment>}
        </main>
      </div>
      <Dialogs />
      <Toasts />
    </>
  );
}

function Count({ kinds }: { kinds: readonly Cause['kind'][] }): JSX.Element | null {
  const { dead, failed } = trouble(kinds);
  if (dead > 0) return <b class="is-dead" title="Needs attention">{number(dead)}</b>;
  return failed > 0 ? <b class="is-failed" title="Retrying or waiting">{number(failed)}</b> : null;
}

/** Relay, Postgres and NATS at the foot of the navigation. */
function Parts(): JSX.Element {
  const o = overview.value?.value;
  const holder = o?.relay?.leaseHolder;
  return (
    <ul class="parts" aria-label="System status">
      {o && several.value && <li><span>Outbox</span><span class="clip">{shownOutbox.value?.name}</span></li>}
      {o?.relay && <li><Sign shape={holder ? 'done' : 'failed'} /><span>{holder ? 'Relay' : 'No active relay'}</span><span class="clip" title={holder}>{holder?.split('/')[0]}</span></li>}
      {o?.servers.map((s) => <ServerStatus key={s.name} server={s} />)}
    </ul>
  );
}

/** Which server is away, on every page. */
function Away(): JSX.Element | null {
  const live = overview.value;
  if (live && isSilent()) {
    return <Bar kind="is-bad" shape="dead" end={<button class="link" type="button" onClick={live.again}>Try again</button>}>The admin server has not responded for {span(now.value - live.at)}. This data is out of date.</Bar>;
  }
  return <OutageBars />;
}
