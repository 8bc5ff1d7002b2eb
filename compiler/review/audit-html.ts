// Renders AUDIT.html: one page without JavaScript that holds AUDIT.md and all the code that it links to. Element IDs
// and line numbers are relative to each function, so editing one function changes only that function's markup.

import { createLineNumberFinder } from '../emit/changes/list.ts';
import { renderHtml } from '../emit/render.ts';
import { escapeHtml } from '../emit/runbook/inline.ts';
import { buildContentSecurityPolicy, convertPageToHtml } from '../emit/runbook/page.ts';
import type { Templates } from '../emit/templates.ts';
import { memoize } from '../text/memoize.ts';
import { type CorePart, getCoreAnchor } from './core-parts.ts';
import type { CodePart, PartCode, Piece } from './portions.ts';
import { locateSections } from './sections.ts';

/**
 * A pane in AUDIT.html that opens when the reader follows a link. It shows a part of the core, a script's own code, the
 * shared runtime, or the other functions of one library folder.
 */
interface Panel {
  readonly title: string;
  /** The introduction of the library folder that the code comes from, or an empty string. */
  readonly introduction: string;
  readonly pieces: readonly Pick<Piece, 'name' | 'text' | 'file'>[];
}

interface AuditedCode {
  /** The text of every script that the audit links to, by path. */
  readonly scripts: ReadonlyMap<string, string>;
  readonly parts: readonly PartCode[];
  readonly core: readonly CorePart[];
}

/** Renders AUDIT.html from the audit's Markdown. */
export function emitAuditHtml(
  title: string,
  markdown: string,
  { scripts, parts, core }: AuditedCode,
  templates: Templates,
): string {
  const inCore = new Set(core.flatMap(({ functions }) => functions.map(({ text }) => text)));
  const panels = [
    ...core.map(createCorePanel),
    ...listCodePanels(parts)
      .map((panel) => ({ ...panel, pieces: panel.pieces.filter(({ text }) => !inCore.has(text)) }))
      .filter(({ pieces }) => pieces.length > 0),
  ];
  const shared = new Set(panels.flatMap(({ pieces }) => pieces.map(({ name }) => name)));
  const mainSections = new Map<string, Piece>();
  const targets = new Set<string>();
  const readScript = memoize((path) => {
    const text = scripts.get(path) ?? '';
    return { main: locateSections(text).main, locate: createLineNumberFinder(text) };
  });

  /** Turns a link to a script, a function or a line of a function into a link to that code on the page. */
  function linkToCode(link: string, path: string, name = '', line = '1'): string {
    if (!scripts.has(path)) return link;
    const { main, locate } = readScript(path);
    const lineInMain = name === '' ? 1 : locate(`${name}:${line}`) - main.firstLine + 1;
    const isInMain = lineInMain >= 1 && lineInMain <= main.lastLine - main.firstLine + 1;
    if (isInMain) mainSections.set(path, { ...main, path, name: path });
    const id = isInMain ? getLineId(path, lineInMain) : getLineId(name, Number(line));
    targets.add(id);
    return `<a href="#${id}">`;
  }

  const scriptLink = /<a href="([\w./-]+\.sh)(?:#(\w+)(?:-(\d+))?)?">/gu;
  // The links must be converted before the panels are built, because linkToCode fills `mainSections` and `targets`.
  const audit = { html: convertPageToHtml(markdown).replace(scriptLink, linkToCode) };
  const mainPanels = [...mainSections].map(([path, piece]) => ({
    title: `Main section of ${path}`,
    introduction: '',
    pieces: [piece],
  }));
  const style = `${templates.runbookStyle}${templates.reviewStyle}`;
  return renderHtml(templates.auditPage, {
    title,
    style,
    policy: buildContentSecurityPolicy(style),
    audit,
    panels: [...mainPanels, ...panels].map(({ title, introduction, pieces }) => ({
      title,
      introduction,
      pieces: pieces.map((piece, index) => ({
        id: getLineId(piece.name, 1),
        heading: piece.file === pieces[index - 1]?.file ? '' : piece.file,
        code: { html: formatCodeAsHtml(piece, shared, targets) },
      })),
    })),
  });
}

function createCorePanel({ title, functions }: CorePart): Panel {
  return {
    title: `Core: ${title}`,
    introduction: '',
    pieces: functions.map((each) => ({
      name: getCoreAnchor(each),
      text: each.text,
      file: `# == ${each.path}`,
    })),
  };
}

function listCodePanels(parts: readonly PartCode[]): Panel[] {
  const list = ({ unheaded, modules }: CodePart, scope: string) => [
    ...unheaded.map((piece) => ({ title: `The ${piece.name}`, introduction: '', pieces: [piece] })),
    ...modules.map(({ number, title, introduction, functions }) => ({
      title: `${number}. ${title}: ${scope}`,
      introduction,
      pieces: functions,
    })),
  ];
  return parts.flatMap(({ part: { title }, usual, rest }) => [
    ...list(usual, `${title.toLowerCase()}, on the usual path`),
    ...list(rest, `${title.toLowerCase()}${usual.lines > 0 ? ', on other paths' : ''}`),
  ]);
}

/**
 * Returns the HTML ID of a line of a function. The leading underscore prevents a collision with the ID of a heading.
 */
function getLineId(name: string, line: number): string {
  return line === 1 ? `_${name}` : `_${name}-${line}`;
}

/**
 * Splits a line of bash at the words that may be function calls. Even entries are HTML-escaped text, and odd entries
 * are those words.
 */
const splitAtPossibleCalls = memoize((line) => {
  const parts = [''];
  // Quoted text and comments are matched only so that their words are skipped.
  for (const part of line.split(/((?<![\w$'"{-])[a-z]\w+(?![\w='"-])|'[^']*'|(?<!\S)#.*)/u)) {
    if (/^\w+$/u.test(part)) parts.push(part, '');
    else parts.push(`${parts.pop()}${escapeHtml(part)}`);
  }
  return parts;
});

/**
 * Formats bash code as HTML. Each function call becomes a link to that function. Lines that are the target of a link
 * are highlighted. The style sheet adds line numbers.
 */
function formatCodeAsHtml(
  { name, text }: Pick<Piece, 'name' | 'text'>,
  shared: ReadonlySet<string>,
  targets: ReadonlySet<string>,
) {
  const linkCall = (word: string) =>
    word !== name && word !== 'runtime' && shared.has(word)
      ? `<a href="#${getLineId(word, 1)}">${word}</a>`
      : word;
  const formatLine = (line: string, index: number) => {
    const html = splitAtPossibleCalls(line)
      .map((part, at) => (at % 2 === 0 ? part : linkCall(part)))
      .join('');
    const id = getLineId(name, index + 1);
    return index > 0 && targets.has(id)
      ? `<mark id="${id}">${html}</mark>`
      : `<span>${html}</span>`;
  };
  return text.trimEnd().split('\n').map(formatLine).join('\n');
}
