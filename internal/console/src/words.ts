const numbers = new Intl.NumberFormat('en');

export function number(n: number): string {
  return numbers.format(n);
}

/** "1 event", "1,284 events". */
export function count(n: number, one: string, many = one + 's'): string {
  return `${number(n)} ${n === 1 ? one : many}`;
}

/** "a, b and c". */
export function list(words: readonly string[]): string {
  return words.length < 2 ? (words[0] ?? '') : `${words.slice(0, -1).join(', ')} and ${words.at(-1) ?? ''}`;
}

export function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

const states: Record<string, string> = {
  pending: 'waiting', dispatching: 'waiting', 'in flight': 'waiting', held: 'waiting', 'not copied': 'waiting', dispatched: 'handled', succeeded: 'handled', failed: 'failing',
};

/** The word that docs/reference/concepts.md gives to an API status of an event, a copy or a command. */
export function stateWord(status: string): string {
  return states[status] ?? status;
}

/** "3 waiting, 1 handled" of a trace's "1 held, 2 in flight, 1 handled". */
export function inStateWords(counts: string): string {
  const parts = [...counts.matchAll(/(\d+) ([a-z ]+)/g)].map(([, n, state = '']) => ({ n: Number(n), word: stateWord(state) }));
  const sums = [...Map.groupBy(parts, (p) => p.word)].map(([word, same]) => `${number(same.reduce((sum, p) => sum + p.n, 0))} ${word}`);
  return sums.join(', ') || counts;
}

const outcomes: Record<string, string> = { aborting: 'undoing', compensated: 'undone' };

export function sagaWord(outcome: string): string {
  return outcomes[outcome] ?? outcome;
}

/** What a button says while it works: "Replaying…" of "Replay mail". */
export function doing(button: string): string {
  const verb = button.split(' ')[0] ?? '';
  return `${capital(verb.replace(/e$/, '').replace(/ip$/, 'ipp').replace(/cel$/, 'cell'))}ing…`;
}

/** An error for one line. That of a webhook loses its address and timings, which would push out the partner's answer. */
export function gist(error: string | undefined): string {
  return (error ?? '')
    .replace(/^\S+ \(https?:\/\/[^\s)]*\) (?=answered |gave no answer|got no OAuth)/, 'The endpoint ')
    .replace(/^\S+ \(https?:\/\/[^\s)]*\) /, '')
    .replace(/^(The endpoint answered \S+) in \S+ \(connected after [^)]*\)/, '$1');
}
