/** Leads a link of a released program to its section, by the notices that moved.go puts on the page. */
export function followMoves(): void {
  const address = new URL(location.href);
  const from = address.searchParams.get('from');
  if (from !== null) {
    address.searchParams.delete('from');
    history.replaceState(null, '', address);
  }
  follow(from ?? '');
  addEventListener('hashchange', () => follow(''));
}

/** from is the former page that redirected here, or ''. If that page became a section, its unknown anchors lead there too. */
function follow(from: string): void {
  const notices = [...document.querySelectorAll<HTMLElement>('.moved')];
  const noticeOf = (link: string) => notices.find((n) => n.dataset['former'] === link);
  const target = noticeOf(from + location.hash) ?? document.getElementById(location.hash.slice(1)) ?? noticeOf(from);
  const link = target?.closest('.moved')?.querySelector('a');
  if (link) location.replace(link.href);
}
