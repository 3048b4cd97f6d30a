const mostEmptyPages = 5;

interface Page { items: readonly unknown[]; nextCursor?: string }

/** Reads on past a few empty pages. A filter without an index, such as the tenant, searches only so many records for each. */
export async function firstMatches<P extends Page>(read: (cursor: string | undefined) => Promise<P>, cursor: string | undefined): Promise<P> {
  let page = await read(cursor);
  for (let n = 1; n < mostEmptyPages && page.items.length === 0 && page.nextCursor; n++) page = await read(page.nextCursor);
  return page;
}
