// Template -> text: in plain text and bash, or in HTML. The only place that knows Handlebars.

import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import type Handlebars from 'handlebars';
import loaded from 'handlebars/runtime.js';
import { memoize } from '../util/memoize.ts';
import { type Inline, toHtml, toMarkdown } from './runbook/inline.ts';
import { sh } from './templates.ts';

/** The part of Handlebars that renders. Its own types say nothing. */
const runtime = loaded as unknown as Pick<typeof Handlebars, 'SafeString' | 'template'>;

/** What a template can use besides placeholders and blocks, and whether values are written as they are. */
interface Dialect {
  readonly helpers: Record<string, Handlebars.HelperDelegate>;
  readonly noEscape: boolean;
}

const text: Dialect = {
  helpers: { sh, json: JSON.stringify, inline: (words: Inline) => toMarkdown(words) },
  noEscape: true,
};

const html: Dialect = {
  helpers: {
    inline: (words: Inline) => new runtime.SafeString(toHtml(words)),
    /** A section that {@link renderHtml} has made. */
    section: (section: { readonly html: string }) => new runtime.SafeString(section.html),
    css: (style: string) => {
      if (style.includes('<')) throw new Error('a style could end its element');
      return new runtime.SafeString(style);
    },
  },
  noEscape: false,
};

/** How Handlebars compiles a template: what it does not know is an error. */
function optionsOf({ helpers, noEscape }: Dialect): CompileOptions {
  const knownHelpers = Object.fromEntries(Object.keys(helpers).map((name) => [name, true]));
  return { noEscape, knownHelpers, knownHelpersOnly: true, strict: true, preventIndent: true };
}

/** By its text, what the build has made of a template. */
interface Built {
  readonly text: Readonly<Record<string, TemplateSpecification>>;
  readonly html: Readonly<Record<string, TemplateSpecification>>;
}

/** Where `npm run build` writes {@link precompileTemplates}: next to the program, so that none is found from source. */
export const builtFile = new URL('./prebuilt.js', import.meta.url);
const built: Built = existsSync(builtFile) ? await import(builtFile.href) : { text: {}, html: {} };

/** The compiler of Handlebars takes as long to load as all else: only for a template that was not built. */
const compiler = () => createRequire(import.meta.url)('handlebars') as typeof Handlebars;

/** The module with which a start need not compile these templates. */
export function precompileTemplates(texts: readonly string[], pages: readonly string[]): string {
  const { precompile } = compiler();
  const specifications = (templates: readonly string[], dialect: Dialect) =>
    templates
      .map((each) => `${JSON.stringify(each)}: ${precompile(each, optionsOf(dialect))},\n`)
      .join('');
  return `export const text = {${specifications(texts, text)}};
export const html = {${specifications(pages, html)}};
`;
}

function renderer(dialect: Dialect, known: Built['text']) {
  const { helpers } = dialect;
  const compiled = memoize((template) => {
    const specification = known[template];
    return specification === undefined
      ? compiler().compile(template, optionsOf(dialect))
      : runtime.template(specification);
  });
  return (template: string, view: object) =>
    compiled(template)(new Proxy(view, strictly), { helpers });
}

/** Renders a template with a view. Throws if the template reads a field that the view does not have. */
export const render = renderer(text, built.text);

/** Renders a template in HTML, as `render` does. Everything that is not of a template is escaped. */
export const renderHtml = renderer(html, built.html);

/**
 * Handlebars is strict only about plain placeholders: in a helper argument, `#if` or `#each` it reads a
 * missing field as empty. Here every read of a missing field throws.
 */
const strictly: ProxyHandler<object> = {
  get(target, key) {
    const inner: unknown = Reflect.get(target, key);
    if (typeof inner === 'object' && inner !== null) return new Proxy(inner, strictly);
    if (inner === undefined && typeof key === 'string' && !(key in target)) {
      const known = Object.keys(target).join(', ');
      throw new Error(`a template reads the unknown field ${key}; there are ${known}`);
    }
    return inner;
  },
};
