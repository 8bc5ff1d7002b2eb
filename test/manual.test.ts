// The manual stands on its own, in the package and in a bundle, and names only what exists.

import { readdirSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { describe, expect, test } from 'vitest';
import { createProgram } from '../compiler/cli/program.ts';
import { toAnchor } from '../compiler/emit/runbook/markdown.ts';
import { parseInventory } from '../compiler/inventory/parse.ts';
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

/** Splits a page at its second-level headings. The path of each section is the link that leads to it. */
function splitIntoSections({ path, text }: Files[number]): Files {
  return text.split(/^(?=## )/mu).map((section) => {
    const title = /^## (.*)/u.exec(section)?.[1];
    return { path: title === undefined ? path : `${path}#${toAnchor(title)}`, text: section };
  });
}

test('the README and the manual link only to pages that are installed', () => {
  expect(findBrokenLinks([readme, read('CHANGELOG.md'), ...pages])).toEqual([]);
});

test("the README's figures are those of the manual's measurements", () => {
  const { text } = read('templates/manual/versions.md');
  const measured = [...text.matchAll(/\| ([\d.]+) s +\|$/gmu)];
  const repeated = [...readme.text.matchAll(/\| (\d+) s +\|$/gmu)];
  const toSeconds = ([, figure]: RegExpExecArray) => Math.round(Number(figure));
  expect(repeated.map(toSeconds)).toEqual(measured.slice(0, 4).map(toSeconds));
  expect(repeated).toHaveLength(4);
});

test("the reference's example is a valid inventory", () => {
  const [example = ''] =
    /(?<=```json\n)[^`]+/u.exec(read('templates/manual/inventory.md').text) ?? [];
  expect(parseInventory(example, 'example').ok).toBe(true);
});

test('the index lists every page', () => {
  const { text } = read('templates/manual/README.md');
  const unlisted = pages.filter(({ path }) => !text.includes(`(${posix.basename(path)})`));
  expect(unlisted.map(({ path }) => path)).toEqual(['templates/manual/README.md']);
});

test("the overview defines plan's 21 terms, and no others", () => {
  const { text } = read('templates/manual/how-it-works.md');
  const [, ...terms] = [...text.matchAll(/\*\*(.+?)\*\*/gu)].map(([, term]) => term);
  expect(terms.join(', ')).toBe(
    'inventory, bundle, rehearsal, blockers, drill, recovery host, reattach, replace, retire, restore plan, phase, in-progress label, set aside, hold, quarantine, start guard, closed node, replication metadata, drift, missed commits, repair plan',
  );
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

  test('has every page for its orchestrator, in both formats', () => {
    const missing = pages
      .map(({ path }) => path.replace('templates/', ''))
      .flatMap((path) => [path, path.replace(/md$/u, 'html')])
      .filter((wanted) => !files.some(({ path }) => path === wanted));
    expect(missing).toEqual(
      example === 'systemd' ? [] : ['manual/systemd.md', 'manual/systemd.html'],
    );
  });

  test('has no broken link', () => {
    expect(findBrokenLinks(files)).toEqual([]);
  });

  test('leads from RUNBOOK.html through the whole manual, without leaving HTML', () => {
    const documents = files.filter(({ path }) => /(?:RUNBOOK|manual\/.*)\.html$/u.test(path));
    const targets = documents.flatMap(({ path, text }) => [
      path,
      ...[...text.matchAll(/ id="(.*?)"/gu)].map(([, id]) => `${path}#${id}`),
    ]);
    const links = documents.flatMap(({ path, text }) =>
      [...text.matchAll(/ href="(.*?)"/gu)].map(([, link = '']) =>
        link.startsWith('#') ? path + link : posix.join(posix.dirname(path), link),
      ),
    );
    expect(links.filter((link) => !targets.includes(link))).toEqual([]);
    const reached = links.map((link) => posix.basename(link).replace(/#.*/u, ''));
    const names = documents.map(({ path }) => posix.basename(path));
    expect(names.filter((name) => !reached.includes(name))).toEqual([]);
  });

  test('accepts every option that the manual shows with a script', () => {
    const shown = [readme, ...pages].flatMap(({ text }) => [
      ...text.matchAll(/\b(recover|remote|triage|set-up|watch)\.sh((?: [^ `#|\n]+)+)/gu),
    ]);
    expect(shown.length).toBeGreaterThan(5);
    const unknown = shown.flatMap(([line, script, rest = '']) => {
      const { text = '' } = files.find(({ path }) => path.endsWith(`${script}.sh`)) ?? {};
      const flags = rest.match(/(?<= )--(?!swarm|quick-revival)[a-z-]+/gu) ?? [];
      return flags.every((flag) => text.slice(0, text.indexOf('\n\n')).includes(flag)) ? [] : line;
    });
    expect(unknown).toEqual([]);
  });
});

describe('against the scripts', async () => {
  const bundles = await Promise.all(['before-the-incident', 'systemd'].map(bundleOf));
  const [files = []] = bundles;
  const scripts = bundles.flat().filter(({ path }) => path.endsWith('.sh'));
  const code = [
    ...new Set(scripts.flatMap(({ text }) => text.replaceAll('\\\n', '').split('\n'))),
  ].join('\n');
  const hasSteps = ({ text }: Files[number]) => /^\d\. On host-\d/mu.test(text);
  const recipes = pages.flatMap(splitIntoSections).filter(hasSteps);
  // These pages have steps too, but lead up to a recovery, follow one, or serve a healthy cluster.
  const otherPages =
    /\/(?:incident|afterwards|maintenance|secrets|unattended|backups|monitoring|review)\.md/u;
  const incidentRecipes = recipes.filter(({ path }) => !otherPages.test(path));

  /** Says what is wrong with a command, given the options in its script's help. */
  function findFault(command: string): string | undefined {
    const [, path, ...words] = command.replace(/ >.*/u, '').split(' ');
    const script = files.find((file) => file.path === path)?.text;
    if (script === undefined) return 'no such script';
    const help = script.slice(0, script.indexOf('\n\n'));
    for (let flag = words.shift(); flag !== undefined; flag = words.shift()) {
      const option = new RegExp(`^# {3}${flag}( \\S+)? {3}`, 'mu').exec(help);
      if (option === null) return `no option ${flag}`;
      const takesFiles = flag === '--compare' && path === 'triage.sh';
      if (option[1] === undefined && !takesFiles) continue;
      const value = words.shift() ?? '--';
      if (value.startsWith('--')) return `${flag} needs a value`;
      if (/[A-Z]{2}/u.test(value)) return `${value} is a placeholder`;
    }
    return undefined;
  }

  test.each([
    ['bash recovery.sh', 'no such script'],
    ['bash recover.sh --lost host-2', 'no option --lost'],
    ['bash recover.sh --replace --yes', '--replace needs a value'],
    ['bash recover.sh --from FILE', 'FILE is a placeholder'],
    ['bash recover.sh --status host-2', 'no option host-2'],
  ])('%s would be noticed', (command, fault) => {
    expect(findFault(command)).toBe(fault);
  });

  const pagesWithCommands = pages.filter(
    (page) => hasSteps(page) || page.path.endsWith('/errors.md'),
  );

  test.each(pagesWithCommands)('every command of $path can be pasted', ({ text }) => {
    const commands = text.match(/(?<=^ *|`)bash [^`\n]+/gmu) ?? [];
    expect(commands).not.toEqual([]);
    expect(commands.flatMap((command) => findFault(command) ?? [])).toEqual([]);
  });

  test.each(recipes)('every step of $path names the host of its command', ({ text }) => {
    const steps = text.split(/^(?=\d\. |## )/mu).filter((step) => /^\d\..*```sh\n/su.test(step));
    expect(steps.filter((step) => !/^\d\. On (?:host-\d|any host)/u.test(step))).toEqual([]);
  });

  test.each(incidentRecipes)('$path says what cannot be undone', ({ text }) => {
    expect(text).toContain('**Point of no return:**');
  });

  test('the first page leads to every recipe', () => {
    const { text } = read('templates/manual/incident.md');
    const links = incidentRecipes.map(({ path }) => posix.basename(path));
    expect(links).toContain('replacing-hosts.md#retire-a-host');
    expect(links.filter((link) => !text.includes(`(${link})`))).toEqual([]);
  });

  test('the page of errors quotes only messages and options that the scripts have', () => {
    const [text = ''] = read('templates/manual/errors.md').text.split('## How the scripts behave');
    const messages = text.match(/(?<=^\| )`.*?`(?= +\|)/gmu) ?? [];
    const phrases = messages.flatMap((cell) => cell.slice(1, -1).split(/`, `|\.\.\./u));
    expect(messages.length).toBeGreaterThan(25);
    expect(phrases.filter((phrase) => !code.includes(phrase))).toEqual([]);
    const options = read('templates/manual/errors.md').text.match(/(?<=`)--[a-z-]+/gu) ?? [];
    expect(options.filter((flag) => !code.includes(`#   ${flag} `))).toEqual([]);
  });

  test('the sections that messages refer to exist', () => {
    const references = [...code.matchAll(/see ([A-Z][\w ]+) in ([\w-]+\.md)/gu)];
    expect(references).not.toEqual([]);
    for (const [, title, name] of references) {
      expect(read(`templates/manual/${name}`).text).toContain(`# ${title}\n`);
    }
  });

  const statements = code.replace(/^\s*(?:#|--) .*/gmu, '');

  /** Names, numbers and paths vary, and punctuation joins the parts of a message. */
  function listUnknownPhrases(message: string): readonly string[] {
    const phrases = message.split(/\S*(?:[\d/_]|\.\w)\S*|[,.:;?()] ?| {2,}/u);
    return phrases.map((phrase) => phrase.trim()).filter((phrase) => !isPrinted(phrase));
  }

  /** Two texts make one phrase only where a script inserts one beside the other, such as a wait and its subject. */
  function isPrinted(phrase: string): boolean {
    const has = (...texts: readonly string[]) => texts.some((text) => statements.includes(text));
    return (
      has(phrase) ||
      [...phrase.matchAll(/ /gu)].some(({ index }) => {
        const [head, tail] = [phrase.slice(0, index), phrase.slice(index + 1)];
        return (
          (has(`${head} \${`, `${head} \\(`) && has(`"${tail}`, `'${tail}`)) ||
          (has(`${head}"`, `${head}'`) && has(`} ${tail}`, `) ${tail}`))
        );
      })
    );
  }

  test.each(['Data is deleted', 'Quorum is finished', 'The recovery is lost'])(
    '"%s" would be noticed',
    (message) => {
      expect(listUnknownPhrases(message)).toEqual([message]);
    },
  );

  test('the recipes show only words that the scripts print', () => {
    const outputs = pages.flatMap(({ text }) => text.match(/(?<=```text\n)[^`]*/gu) ?? []);
    const messages = outputs.flatMap((output) => output.split('\n'));
    expect(messages.length).toBeGreaterThan(20);
    expect(messages.flatMap(listUnknownPhrases)).toEqual([]);
  });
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
