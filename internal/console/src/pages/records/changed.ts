import { Problem } from '../../api/client';
import { exhausted, wordOf } from '../../parts/status';
import { number, stateWord } from '../../words';
import { nameOf } from './deeds';
import type { Kind, Row } from './kind';

const atOnce = 10;

/** A list stands still while it is paused or rows are selected, so somebody else may have decided about a row since. */
function hasChanged(shown: Row, now: Row): boolean {
  return stateWord(now.status) !== stateWord(shown.status) || (exhausted(shown) && !exhausted(now));
}

function refusal(now: Row, others: number): Problem {
  const more = others > 0 ? `, and ${number(others)} more changed too` : '';
  return new Problem(409, 'changed', `Nothing was done, because ${nameOf(now)} is ${wordOf(now)} now${more}. Check the list, and try again.`);
}

/** Returns the version of a row's record. Throws a Problem if the record is no longer as shown. */
export async function versionOf(kind: Kind, shown: Row): Promise<string | undefined> {
  const { value, etag } = await kind.get(shown.id, new AbortController().signal);
  if (hasChanged(shown, value)) throw refusal(value, 0);
  return etag;
}

/** Throws a Problem if a record is no longer as shown. Handled records pass, because a job refuses them by itself. */
export async function checkUnchanged(kind: Kind, shown: readonly Row[], signal: AbortSignal): Promise<void> {
  const changed: Row[] = [];
  for (let from = 0; from < shown.length; from += atOnce) {
    await Promise.all(shown.slice(from, from + atOnce).map(async (row) => {
      const { value } = await kind.get(row.id, signal);
      if (value.status !== kind.done && hasChanged(row, value)) changed.push(value);
    }));
  }
  if (changed[0]) throw refusal(changed[0], changed.length - 1);
}
