import type { ComponentChildren, JSX, RefObject } from 'preact';
import { useEffect, useRef } from 'preact/hooks';

import type { Live } from '../api/live';
import { useKeys } from '../keys';
import { go } from '../router';
import { Head } from './head';
import { Icon } from './icon';
import { narrow } from './narrow';

/** Opens something beside a list, which stays where it is. Where there is no room, it is a page like others. */
export function OpenLink({ href, children }: { href: string; children: ComponentChildren }): JSX.Element {
  return (
    <a href={href} onClick={(e) => {
      if (narrow.value || e.metaKey || e.ctrlKey || e.shiftKey || e.altKey) return;
      e.preventDefault();
      go(href);
    }}>{children}</a>
  );
}

/** j and k open the next and the previous one of a list of links. */
export function useSteps(list: RefObject<HTMLElement | null>): void {
  const move = (step: number) => {
    const links = [...(list.current?.querySelectorAll<HTMLAnchorElement>(':scope > a') ?? [])];
    const at = links.findIndex((a) => (narrow.peek() ? a === document.activeElement : a.ariaCurrent));
    const next = links[at < 0 ? 0 : at + step];
    if (!next) return;
    if (!narrow.peek()) go(next.href, 'replace');
    next.focus();
  };
  useKeys({ j: () => move(1), k: () => move(-1) });
}

/** What the pane shows if the address names nothing: the list's first item, which stays while newer ones arrive. */
export function useFirst(list: string, first: string | undefined): string | undefined {
  const opened = useRef({ list, first });
  if (opened.current.list !== list || !opened.current.first) opened.current = { list, first };
  return narrow.value ? undefined : opened.current.first;
}

interface Props {
  /** What the browser's tab says where the pane is a page of its own. */
  name: string;
  /** Where it is more than the name. */
  title?: ComponentChildren;
  /** Below the title: what is the matter. */
  text?: ComponentChildren;
  /** The list, where the pane is a page of its own. */
  back: { href: string; word: string };
  live?: Live<unknown>;
  children?: ComponentChildren;
}

/** What is selected, beside the list; where there is no room, a page of its own that leads back to it. */
export function Pane({ name, title = name, text, back, live, children }: Props): JSX.Element {
  const alone = narrow.value;
  useEffect(() => {
    if (alone) scrollTo(0, 0);
  }, [alone]);
  if (!alone) return <section class="pane pane-high" aria-label={name}><div><h2>{title}</h2>{text}</div>{children}</section>;
  return (
    <>
      <div>
        <nav aria-label="Back"><a class="link back" href={back.href}><Icon name="left" />{back.word}</a></nav>
        <Head tab={name} title={title} {...(live ? { live } : {})} />
      </div>
      <section class="stack" aria-label={name}>{text && <div>{text}</div>}<h2 class="vh">Details</h2>{children}</section>
    </>
  );
}
