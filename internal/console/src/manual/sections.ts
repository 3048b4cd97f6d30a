import MiniSearch from 'minisearch';

/** An entry of search.json. Its link is relative to the manual's root. */
interface Section {
  link: string;
  page: string;
  heading: string;
  text: string;
}

export interface Hit extends Section {
  /** The text around the first match: before it, the match, and after it. */
  excerpt: [string, string, string];
}

export type Finder = (query: string) => Hit[];

const mostHits = 20;

/** Any other sign separates words, so that parts of flags, metrics and Go names are found. */
const separators = /[^\p{L}\p{N}]+/u;

/** Loads all sections of the manual, and returns a search over them. */
export async function loadSections(root: string): Promise<Finder> {
  const response = await fetch(root + 'search.json');
  if (!response.ok) throw new Error(`search.json: status ${response.status}`);
  const sections = await response.json() as Section[];
  const index = new MiniSearch<Section>({
    idField: 'link',
    fields: ['page', 'heading', 'text'],
    tokenize: (text) => text.split(separators).filter(Boolean),
    searchOptions: { boost: { heading: 4, page: 2 }, prefix: true, combineWith: 'AND' },
  });
  index.addAll(sections);
  const byLink = new Map(sections.map((s) => [s.link, s]));

  return (query) => {
    const phrase = query.trim().toLowerCase();
    const exact = index.search(phrase);
    const results = exact.length > 0 ? exact : index.search(phrase, { fuzzy: 0.2 });
    const ranked = results.flatMap(({ id, score, terms }) => {
      const section = byLink.get(id as string);
      if (!section) return [];
      const hasPhrase = `${section.heading} ${section.text}`.toLowerCase().includes(phrase);
      return { section, terms, score: hasPhrase ? 3 * score : score };
    }).sort((a, b) => b.score - a.score);
    return ranked.slice(0, mostHits).map(({ section, terms }) => ({ ...section, excerpt: excerptOf(section.text, [phrase, ...terms]) }));
  };
}

function excerptOf(text: string, wanted: readonly string[]): Hit['excerpt'] {
  const lower = text.toLowerCase();
  const match = wanted.find((w) => lower.includes(w)) ?? '';
  const at = lower.indexOf(match);
  const end = at + match.length;
  const before = at > 50 ? text.slice(at - 50, at).replace(/^\S*/, '…') : text.slice(0, at);
  return [before, text.slice(at, end), text.slice(end, end + 200)];
}
