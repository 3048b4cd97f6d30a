import { type ComponentChildren, Fragment, type JSX } from 'preact';

import { Followeds } from '../actions/jobs';
import { several, shownOutbox } from '../api/outboxes';
import { useKeys } from '../keys';
import { Icon, Sign } from '../parts/icon';
import { Bar } from '../parts/states';
import { chosenOutbox, go, link, place } from '../router';
import { canLogOut, logOut, me } from '../session';
import { changeTheme } from '../theme';
import { now, span } from '../time';
import { allowed } from './allowed';
import { Dialogs, show } from './dialog';
import { Keys } from './keys';
import { Menu } from './menu';
import { OutageBars, ServerStatus } from './outage';
import { pages } from './pages';
import { Palette } from './palette';
import { share } from './share';
import { isSilent, overview, useOverview } from './status';
import { OutboxSwitch, Unreachable, useOutboxes } from './switch';
import { Toasts } from './toast';

export function Frame({ children }: { children: ComponentChildren }): JSX.Element {
  const here = place.value.path[0] ?? '';
  useOverview(here === '');
  const listed = useOutboxes();
  const find = () => show(<Palette />);
  const keys = () => show(<Keys />);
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
          <Menu here={here} />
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
