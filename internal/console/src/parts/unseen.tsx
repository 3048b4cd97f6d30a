import { type ComponentChildren, type JSX, options } from 'preact';

/** Characters that reorder the text around them. */
const overrides = /[\u202a-\u202e\u2066-\u2069]/g;

/** Control and format characters, except white space and the joiners of emoji and scripts. */
const unseen = /((?![\t\n\r]|\u200c|\u200d)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])/gu;

function codeOf(character: string): string {
  return 'U+' + (character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0');
}

/** The codes of the invisible characters in a text. */
export function unseenIn(text: string): string[] {
  return [...new Set(text.match(unseen))].map(codeOf);
}

/** Marks invisible characters. They stay in the text, so a selection copies them. */
export function Marked({ text }: { text: string }): JSX.Element {
  return <>{text.split(unseen).map((part, i) => (i % 2 === 0 ? part : <span key={i} class="unseen" data-code={codeOf(part)}>{part}</span>))}</>;
}

function spelled(children: ComponentChildren): ComponentChildren {
  if (typeof children === 'string') return children.replace(overrides, (c) => `<${codeOf(c)}>`);
  return Array.isArray(children) ? children.map(spelled) : children;
}

/** Spells out direction overrides in all other text: ids, errors and reasons come from outside too. */
export function revealOverrides(): void {
  const next = options.vnode?.bind(options);
  options.vnode = (vnode) => {
    if (vnode.props.children && !('data-code' in vnode.props)) vnode.props.children = spelled(vnode.props.children);
    next?.(vnode);
  };
}
