// Renders templates as text or HTML. No other file uses Handlebars.

import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import type Handlebars from 'handlebars';
import loaded from 'handlebars/runtime.js';
import { memoize } from '../text/memoize.ts';
import { type Inline, toMarkdown } from './runbook/inline.ts';
import { sh } from './templates.ts';

/** The Handlebars runtime ships without usable types, so this borrows the types of the full package. */
const runtime = loaded as unknown as Pick<typeof Handlebars, 'SafeString' | 'template'>;

/** The helpers and the escaping of one output format. */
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
    /** Inserts converted Markdown without escaping it again. */
    section: (section: { readonly html: string }) => new runtime.SafeString(section.html),
    css: (style: string) => {
      if (style.includes('<'))
        throw new Error('a style sheet contains "<", which could close its <style> element');
      return new runtime.SafeString(style);
    },
  },
  noEscape: false,
};

/**
 * Returns the Handlebars options for an output format. With these options, an unknown helper or field causes an error.
 */
function getCompileOptions({ helpers, noEscape }: Dialect): CompileOptions {
  const knownHelpers = Object.fromEntries(Object.keys(helpers).map((name) => [name, true]));
  return { noEscape, knownHelpers, knownHelpersOnly: true, strict: true, preventIndent: true };
}

/** Precompiled templates, by their source text. */
interface Built {
  readonly text: Readonly<Record<string, TemplateSpecification>>;
  readonly html: Readonly<Record<string, TemplateSpecification>>;
}

/**
 * The file into which `npm run build` writes the precompiled templates. It does not exist when plan runs from source.
 */
export const builtFile = new URL('./prebuilt.js', import.meta.url);
const built: Built = existsSync(builtFile) ? await import(builtFile.href) : { text: {}, html: {} };

/** Loads the Handlebars compiler. This is done on demand, because it doubles the startup time. */
const loadHandlebarsCompiler = () =>
  createRequire(import.meta.url)('handlebars') as typeof Handlebars;

/** Precompiles the templates, and returns them as the source of a JavaScript module. */
export function precompileTemplates(texts: readonly string[], pages: readonly string[]): string {
  const { precompile } = loadHandlebarsCompiler();
  const precompileAll = (templates: readonly string[], dialect: Dialect) =>
    templates
      .map((each) => `${JSON.stringify(each)}: ${precompile(each, getCompileOptions(dialect))},\n`)
      .join('');
  return `export const text = {${precompileAll(texts, text)}};
export const html = {${precompileAll(pages, html)}};
`;
}

/** Returns a function that renders templates in one output format. `known` has the precompiled templates. */
function createRenderer(dialect: Dialect, known: Built['text']) {
  const { helpers } = dialect;
  const compiled = memoize((template) => {
    const specification = known[template];
    return specification === undefined
      ? loadHandlebarsCompiler().compile(template, getCompileOptions(dialect))
      : runtime.template(specification);
  });
  return (template: string, view: object) =>
    compiled(template)(new Proxy(view, rejectUnknownFields), { helpers });
}

/** Renders a template with the values in `view`. Throws if the template reads a field that `view` does not have. */
export const render = createRenderer(text, built.text);

/** Like `render`, but escapes every value for HTML. */
export const renderHtml = createRenderer(html, built.html);

/**
 * Makes every read of a missing field throw. Handlebars' strict mode is not enough: it treats a missing field as empty
 * in a helper's argument, `#if` and `#each`.
 */
const rejectUnknownFields: ProxyHandler<object> = {
  get(target, key) {
    const inner: unknown = Reflect.get(target, key);
    if (typeof inner === 'object' && inner !== null) return new Proxy(inner, rejectUnknownFields);
    if (inner === undefined && typeof key === 'string' && !(key in target)) {
      const known = Object.keys(target).join(', ');
      throw new Error(`a template reads the unknown field ${key}; there are ${known}`);
    }
    return inner;
  },
};
