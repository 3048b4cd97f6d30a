import { Fragment, type JSX } from 'preact';
import { useState } from 'preact/hooks';

import { Icon } from '../parts/icon';
import { link } from '../router';
import { canLogOut, logOut } from '../session';
import { changeTheme } from '../theme';
import { number } from '../words';
import { allowed } from './allowed';
import { type PageLink, pages } from './pages';
import { type Cause, overview, trouble } from './status';

/** Pages that belong to another one in the menu. */
const within: Record<string, string> = { audit: 'jobs', 'dead-letters': 'failures', flows: 'sagas', published: 'topics' };

/** The pages under their headings. Those of unused features stand behind More, and on a phone most others too. */
export function Menu({ here }: { here: string }): JSX.Element {
  const [more, setMore] = useState(false);
  const current = within[here] ?? here;
  const unused = (p: PageLink) => p.path !== current && (overview.value?.value?.unused?.includes(p.path) ?? false);
  const entry = (p: PageLink) => (
    <a key={p.path} href={link(p.path)} class={p.more ? 'more' : ''} aria-current={current === p.path ? 'page' : undefined} onClick={() => setMore(false)}>
      <Icon name={p.icon} />{p.word}<Count kinds={p.kinds} />
    </a>
  );
  const folded = allowed(pages).filter(unused);
  return (
    <nav class={`nav ${more ? 'open' : ''}`} aria-label="Console">
      {[...Map.groupBy(allowed(pages).filter((p) => !unused(p)), (p) => p.group)].map(([group, all]) => (
        <Fragment key={group}>{group && <span class="nav-head not-small">{group}</span>}{all.map(entry)}</Fragment>
      ))}
      <button type="button" class={`nav-more ${folded.length === 0 ? 'only-small' : ''}`} aria-expanded={more} onClick={() => setMore(!more)}><Icon name="more" />More</button>
      {more && folded.map(entry)}
      {more && (
        <div class="mine only-small">
          <button type="button" onClick={changeTheme}><Icon name="theme" />Toggle theme</button>
          {canLogOut() && <button type="button" onClick={() => void logOut()}><Icon name="person" />Log out</button>}
        </div>
      )}
    </nav>
  );
}

function Count({ kinds }: { kinds: readonly Cause['kind'][] }): JSX.Element | null {
  const { dead, failed } = trouble(kinds);
  if (dead > 0) return <b class="is-dead" title="Needs attention">{number(dead)}</b>;
  return failed > 0 ? <b class="is-failed" title="Retrying or waiting">{number(failed)}</b> : null;
}
