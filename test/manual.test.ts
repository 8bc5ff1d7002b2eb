// The manual stands on its own, in the package and in a bundle, and names only what exists.

import { readdirSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { describe, expect, test } from 'vitest';
import { createProgram } from '../compiler/cli/program.ts';
import { toAnchor } from '../compiler/emit/runbook/markdown.ts';
import { bundleOf } from './goldens.ts';

const root = new URL('../', import.meta.url);
const read = (path: string) => ({ path, text: readFileSync(new URL(path, root), 'utf8') });
const pages = readdirSync(new URL('templates/manual/', root)).map((name) =>
  read(`templates/manual/${name}`),
);
const readme = read('README.md');

type Files = readonly { readonly path: string; readonly text: string }[];

/** Lists the relative links that lead to none of these files, or to none of its headings or functions. */
function findBrokenLinks(files: Files): readonly string[] {
  const documents = files.filter(({ path }) => path.endsWith('.md'));
  const targets = new Set([
    ...files.map(({ path }) => path),
    ...files.flatMap(({ path, text }) =>
      path.endsWith('.sh')
        ? (text.match(/^\w+(?=\(\) )|(?<=^# ---- )runtime/gmu) ?? []).map(
            (name) => `${path}#${name}`,
          )
        : [],
    ),
    ...documents.flatMap(({ path, text }) =>
      [...text.matchAll(/^#+ (.*)$/gmu)].map(([, title = '']) => `${path}#${toAnchor(title)}`),
    ),
  ]);
  return documents.flatMap(({ path, text }) =>
    [...text.matchAll(/\]\((?!https:)([^)]+?)(?:(?<=\.sh#\w+)-\d+)?\)/gu)].flatMap(
      ([, link = '']) => {
        const target = link.startsWith('#') ? path + link : posix.join(posix.dirname(path), link);
        return targets.has(target) ? [] : `${path}: ${link}`;
      },
    ),
  );
}

test('the README and the manual link only to pages that are installed', () => {
  expect(findBrokenLinks([readme, ...pages])).toEqual([]);
});

test('the index lists every page', () => {
  const { text } = read('templates/manual/README.md');
  const unlisted = pages.filter(({ path }) => !text.includes(`(${posix.basename(path)})`));
  expect(unlisted.map(({ path }) => path)).toEqual(['templates/manual/README.md']);
});

test('plan --help names the index', () => {
  let help = '';
  createProgram()
    .configureOutput({
      writeOut: (text) => {
        help += text;
      },
    })
    .outputHelp();
  expect(help).toMatch(/Manual:.* \/.*templates\/manual\/README\.md\n/u);
});

describe.each(['before-the-incident', 'systemd'])('the bundle %s', async (example) => {
  const files = await bundleOf(example);

  test("has the operator's pages, and no broken link", () => {
    const paths = files.map(({ path }) => path);
    expect(paths).toEqual(expect.arrayContaining(['manual/incident.md', 'manual/databases.md']));
    expect(paths.includes('manual/systemd.md')).toBe(example === 'systemd');
    expect(findBrokenLinks(files)).toEqual([]);
  });

  test('accepts every option that the manual shows with a script', () => {
    const shown = [readme, ...pages].flatMap(({ text }) => [
      ...text.matchAll(/\b(recover|triage|set-up|watch)\.sh((?: [^ `#|\n]+)+)/gu),
    ]);
    expect(shown.length).toBeGreaterThan(5);
    const unknown = shown.flatMap(([line, script, rest = '']) => {
      const { text = '' } = files.find(({ path }) => path.endsWith(`${script}.sh`)) ?? {};
      const flags = rest.match(/(?<= )--(?!swarm)[a-z-]+/gu) ?? [];
      return flags.every((flag) => text.slice(0, text.indexOf('\n\n')).includes(flag)) ? [] : line;
    });
    expect(unknown).toEqual([]);
  });
});

test('the sample incident shows only words that the scripts print', async () => {
  const scripts = (await bundleOf('before-the-incident')).filter(({ path }) =>
    path.endsWith('.sh'),
  );
  const code = [
    ...new Set(scripts.flatMap(({ text }) => text.replaceAll('\\\n', '').split('\n'))),
  ].join('\n');
  const { text } = read('templates/manual/sample-incident.md');
  const messages = [...text.matchAll(/^\d\d:\d\d:\d\d +(.*)/gmu)].map(
    ([, message = '']) => message,
  );
  // Names, numbers and paths vary, and punctuation joins the parts of a message.
  const phrases = messages.flatMap((message) =>
    message.split(/\S*(?:[\d/_]|\.\w)\S*|[,.:;()] ?| {2,}/u),
  );
  // A phrase may be put together from two texts, such as a wait and its subject.
  const isPrinted = (phrase: string) =>
    [...`${phrase} `.matchAll(/ /gu)].some(
      ({ index }) =>
        code.includes(phrase.slice(0, index)) && code.includes(phrase.slice(index + 1)),
    );
  const unknown = phrases.filter((phrase) => !isPrinted(phrase.trim()));
  expect(messages.length).toBeGreaterThan(50);
  expect(unknown).toEqual([]);
});

test('plan accepts every option that the manual shows with a command', () => {
  const unknown = createProgram().commands.flatMap((command) => {
    const usage = new RegExp(`\\bplan ${command.name()} [^\`#\\n]*`, 'gu');
    const known = ['--help', ...command.options.map(({ long }) => long)];
    return [readme, ...pages]
      .flatMap(({ text }) => text.match(usage) ?? [])
      .filter((line) => line.match(/--[a-z-]+/gu)?.some((flag) => !known.includes(flag)));
  });
  expect(unknown).toEqual([]);
});
