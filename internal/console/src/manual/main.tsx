// The manual's own bundle. The server renders the pages, which are readable without it.
import '../style/manual.css';

import { render } from 'preact';

import { startTheme } from '../theme';
import { highlightCode } from './highlight';
import { Search } from './search';

const root = new URL('.', (document.currentScript as HTMLScriptElement).src).pathname;

/** Scrolls a long sidebar to the current page. scrollIntoView would also move the start of the Tab order. */
function revealCurrentPage(): void {
  const side = document.querySelector('.side');
  const current = side?.querySelector<HTMLElement>('[aria-current]');
  if (side && current && current.offsetTop + current.offsetHeight > side.clientHeight) side.scrollTop = current.offsetTop - side.clientHeight / 2;
}

startTheme();
document.addEventListener('DOMContentLoaded', () => {
  const slot = document.querySelector('.search');
  if (slot) render(<Search root={root} />, slot);
  revealCurrentPage();
  highlightCode();
});
