import type { ComponentChildren, JSX } from 'preact';
import { useEffect } from 'preact/hooks';

import { held, type Live, paused } from '../api/live';
import { useKeys } from '../keys';
import { chosenOutbox } from '../router';
import { me } from '../session';
import { changeZone, clock, zone } from '../time';
import { number } from '../words';
import { type Shape, Sign } from './icon';

interface Props {
  /** The browser's tab says the same. */
  tab: string;
  title: ComponentChildren;
  /** What is the matter, in a sentence. */
  text?: ComponentChildren;
  shape?: Shape;
  live?: Pick<Live<unknown>, 'newer' | 'stale' | 'at' | 'again'>;
  children?: ComponentChildren;
}

/** The beginning of each page: a sentence before any number. */
export function Head({ tab, title, text, shape, live, children }: Props): JSX.Element {
  const outbox = chosenOutbox.value;
  useEffect(() => {
    document.title = [me.value?.environment, outbox, tab, 'jetmesh'].filter(Boolean).join(' · ');
  }, [outbox, tab]);
  const old = live?.stale ?? false;
  useEffect(() => void document.getElementById('main')?.toggleAttribute('data-old', old), [old]);
  return (
    <div class="head">
      <div class={shape ? 'verdict' : ''}>
        {shape && <Sign shape={shape} />}
        <div><h1>{title}</h1>{text && <p>{text}</p>}</div>
      </div>
      <div class="btns">
        {children}
        {live && <LiveButton live={live} />}
        <ZoneButton />
      </div>
    </div>
  );
}

function ZoneButton(): JSX.Element {
  useKeys({ u: changeZone });
  const utc = zone.value === 'utc';
  return <button class="btn btn-quiet" type="button" title={utc ? 'Show local times' : 'Show times in UTC'} onClick={changeZone}>{utc ? 'UTC' : 'Local time'}</button>;
}

function LiveButton({ live }: { live: Pick<Live<unknown>, 'newer' | 'stale' | 'at' | 'again'> }): JSX.Element {
  const press = () => {
    if (held.value && !paused.value) live.again();
    else {
      paused.value = !paused.value;
      if (!paused.value) live.again();
    }
  };
  useKeys({ p: press });
  const state = live.stale ? 'stale' : held.value ? 'paused' : 'live';
  const words = {
    stale: live.at > 0 ? `As of ${clock(live.at)}` : 'No response', paused: live.newer > 0 ? `${number(live.newer)} newer` : 'Paused', live: 'Live',
  };
  const title = held.value ? 'Live updates are paused. Click to refresh' : 'Pause live updates';
  return <button class="btn btn-quiet" type="button" title={title} onClick={press}><span class="live" data-state={state}>{words[state]}</span></button>;
}
