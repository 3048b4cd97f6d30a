import hljs from 'highlight.js/lib/core';
import bash from 'highlight.js/lib/languages/bash';
import go from 'highlight.js/lib/languages/go';
import json from 'highlight.js/lib/languages/json';
import sql from 'highlight.js/lib/languages/sql';
import yaml from 'highlight.js/lib/languages/yaml';

/** Colours the code blocks of these languages. Other blocks, such as a command's output, stay plain. */
export function highlightCode(): void {
  for (const [name, language] of Object.entries({ bash, go, json, sql, yaml })) hljs.registerLanguage(name, language);
  for (const code of document.querySelectorAll<HTMLElement>('pre > code')) {
    if (hljs.getLanguage(code.className.replace('language-', ''))) hljs.highlightElement(code);
  }
}
