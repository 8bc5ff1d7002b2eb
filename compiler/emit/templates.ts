// What is below `templates/`, and how a value is written in bash.

import { readdirSync, readFileSync } from 'node:fs';
import type { Role } from '../plan/ir.ts';
import { packageRoot } from '../util/package-root.ts';
import { convertTemplateToHtml } from './runbook/markdown.ts';

/** The template files. */
export type Templates = ReturnType<typeof loadTemplates>;

const folder = new URL('templates/', packageRoot);

/** Reads `templates/`. Throws what the file system throws. */
export function loadTemplates() {
  const read = (name: string) => readFileSync(new URL(name, folder), 'utf8');
  const namesIn = (place: string) => readdirSync(new URL(place, folder)).sort();
  const readBash = (...places: readonly string[]) =>
    places
      .flatMap((place) => namesIn(place).map((name) => place + name))
      .filter((path) => path.endsWith('.sh'))
      .map(read)
      .join('\n');
  const runbook = read('runbook.md.hbs');
  const scripts = namesIn('scripts/').map((name) => [
    name.replace(/\.sh\.hbs$/u, ''),
    read(`scripts/${name}`),
  ]);
  return {
    /** The header and main section of each kind of script. */
    scripts: Object.fromEntries(scripts) as Readonly<Record<Role, string>>,
    /** The layout of a script. */
    script: read('script.sh.hbs'),
    /** The first lines of every script, which restart it in a clean environment. */
    start: read('start.sh.hbs'),
    runtime: read('runtime.sh').trimEnd(),
    /** The functions that scripts can call, for each orchestrator. */
    library: {
      swarm: readBash('functions/', 'functions/swarm/'),
      systemd: readBash('functions/', 'functions/systemd/'),
    },
    recover: read('recover.sh.hbs'),
    recoverAny: read('recover-any.sh.hbs'),
    triage: read('triage.sh.hbs'),
    watch: read('watch.sh.hbs'),
    /** Rules of Prometheus for the metrics of watch.sh. */
    alerts: read('alerts.yml.hbs'),
    /** The jq program that compares the evidence of triage.sh. */
    compare: read('triage/compare.jq'),
    runbook,
    /** RUNBOOK.html: the same in HTML, the page around it, and its style. */
    runbookHtml: convertTemplateToHtml(runbook),
    runbookPage: read('runbook.html.hbs'),
    runbookStyle: read('runbook.css'),
    /** README.md of bundles for before an incident. */
    choice: read('choice.md.hbs'),
    review: read('review.md.hbs'),
    reviewScript: read('review.sh'),
  } as const;
}

/**
 * Quotes a value for bash in single quotes, so that bash reads exactly this value, and ShellCheck has
 * nothing to say.
 * Throws a TypeError if it is not a string, or contains NUL, which bash cannot hold.
 */
export function sh(value: unknown): string {
  if (typeof value !== 'string') throw new TypeError(`not a string: ${typeof value}`);
  if (value.includes('\0')) throw new TypeError('bash strings cannot contain NUL');
  const inside = value.replace(awkward, (found) =>
    found === "'" ? "'\\''" : `'"${found.replace(/[\\$`]/gu, '\\$&')}"'`,
  );
  return `'${inside}'`;
}

// In single quotes, ShellCheck takes $, backticks, typographic quotes and a final backslash for mistakes.
const awkward = /'|[\\$`\u2018-\u201b]*[$`\u2018-\u201b]|\\+(?='|$)/gu;

/** A value as `sh` quotes it. */
export const quotedValue = /'(?:[^']|'\\''|'"[^"]*"')*'/gu;
