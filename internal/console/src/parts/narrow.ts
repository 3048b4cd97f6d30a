import { signal } from '@preact/signals';

const query = matchMedia('(max-width: 1180px)');

/** There is room for one column: what stands beside a list elsewhere is a page of its own here. */
export const narrow = signal(query.matches);

query.addEventListener('change', () => (narrow.value = query.matches));
