// JSON.parse rounds large numbers, drops trailing zeros and repeated keys, and reorders keys. Payloads are therefore handled as text.

/** A JSON value as it was written. */
export interface Value {
  /** Its key with the quotes, in an object. */
  key: string | undefined;
  /** A string, number or literal; "{" or "[" for the others. */
  text: string;
  children: Value[];
}

function tokens(json: string): IterableIterator<RegExpExecArray> {
  return json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g);
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Undefined if the text is not JSON. */
export function parse(json: string): Value | undefined {
  if (!isJson(json)) return undefined;
  const top: Value = { key: undefined, text: '[', children: [] };
  const open = [top];
  let key: string | undefined;
  for (const [text] of tokens(json)) {
    const parent = open.at(-1) ?? top;
    if (text === ',' || text === ':') continue;
    if (text === '}' || text === ']') open.pop();
    else if (parent.text === '{' && key === undefined) key = text;
    else {
      const value = { key, text, children: [] };
      parent.children.push(value);
      key = undefined;
      if (text === '{' || text === '[') open.push(value);
    }
  }
  return top.children[0];
}

/** The text of a field of the outermost object, with the white space around it. */
export function fieldText(json: string, name: string): string | undefined {
  let depth = 0, start: number | undefined, previous = '';
  for (const { 0: text, index } of tokens(json)) {
    if (depth === 1 && start !== undefined && (text === ',' || text === '}')) return json.slice(start, index);
    if (depth === 1 && text === ':' && previous === `"${name}"`) start = index + 1;
    if (text === '{' || text === '[') depth++;
    if (text === '}' || text === ']') depth--;
    previous = text;
  }
  return undefined;
}

/** Indents valid JSON. Only white space changes. */
export function indented(json: string): string {
  let out = '', depth = 0, previous = '';
  for (const [text] of tokens(json)) {
    const opened = previous === '{' || previous === '[', closes = text === '}' || text === ']';
    depth += Number(opened) - Number(closes);
    if (opened !== closes || previous === ',') out += '\n' + '  '.repeat(depth);
    out += text === ':' ? ': ' : text;
    previous = text;
  }
  return out;
}
