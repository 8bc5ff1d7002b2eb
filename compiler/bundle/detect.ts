// Recognizes bundles from any release and maps their scripts to hosts.

import { readdirSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { asRecord } from '../io/json.ts';
import { formatNumber } from '../plan/format.ts';
import { bundledTools } from '../tools/tool.ts';
import { manifestName, readManifest } from './bundle.ts';
import { findOmittedFiles, mapHolders } from './holders.ts';
import { exists, isDirectory, isFile } from './tree.ts';

/**
 * Returns the raw plans keyed by directory prefix: `HOST/` in a pre-incident bundle, otherwise the
 * empty string.
 */
export function findPlans(directory: string): ReadonlyMap<string, unknown> {
  if (!isDirectory(directory)) return new Map();
  const folders = isFile(join(directory, 'plan.json')) ? [''] : readdirSync(directory);
  return new Map(
    folders.flatMap((name) => {
      const file = join(directory, name, 'plan.json');
      const plan = isFile(file) ? readJsonFile(file) : null;
      const { host } = asRecord(asRecord(plan).recovery);
      const isPlan = formatNumber(asRecord(plan).format) !== null && typeof host === 'string';
      return isPlan && (name === '' || name === host) ? [[name && `${name}/`, plan] as const] : [];
    }),
  );
}

/** Whether a directory is a bundle. A SHA256SUMS file is not enough, because unrelated directories have one too. */
export function isBundle(directory: string): boolean {
  return isFile(join(directory, manifestName)) && findPlans(directory).size > 0;
}

/** Infers the `--lost` and `--tools` options that a bundle was compiled with. */
export function inferCompileOptions(directory: string) {
  const lostIn = (hosts: unknown) =>
    asArray(hosts).flatMap((host) => {
      const { id, state } = asRecord(host);
      return state === 'lost' ? [String(id)] : [];
    });
  const [plan] = findPlans(directory).values();
  const declared = lostIn(asRecord(readJsonFile(join(directory, 'inventory.json'))).hosts);
  const lost = lostIn(asRecord(asRecord(plan).cluster).hosts);
  return {
    lost: lost.filter((id) => !declared.includes(id)),
    tools: bundledTools.safeParse(asRecord(plan).tools).data,
  };
}

/** Maps each script path to the host it runs on. */
export type ScriptHosts = ReadonlyMap<string, string>;

/** Plan formats nest scripts differently, but each script has a `path` and a `host`. */
export function mapScriptHosts(plan: unknown, folder = ''): ScriptHosts {
  const hosts = new Map<string, string>();
  const search = (value: unknown): void => {
    if (typeof value !== 'object' || value === null) return;
    if ('path' in value && 'host' in value) hosts.set(`${folder}${value.path}`, String(value.host));
    else for (const inner of Object.values(value)) search(inner);
  };
  search(plan);
  return hosts;
}

/** The files that an unpacked per-host archive leaves out, with the hosts they are for. */
export function findOmittedScripts(directory: string): ScriptHosts {
  if (!isBundle(directory)) return new Map();
  const scripts = [...findPlans(directory)].flatMap(([folder, plan]) => [
    ...mapScriptHosts(plan, folder),
  ]);
  const manifest = readManifest(readFileSync(join(directory, manifestName), 'utf8')) ?? [];
  const paths = [...scripts.map(([path]) => path), ...manifest.map(({ path }) => path)];
  const holders = mapHolders(paths, new Map(scripts));
  return findOmittedFiles(holders, (path) => exists(join(directory, path)));
}

/** Returns the bundle that contains the path, if any. Writing there would invalidate it. */
export function findEnclosingBundle(path: string): string | null {
  try {
    let folder = dirname(resolve(path));
    while (!exists(folder)) folder = dirname(folder);
    folder = realpathSync(folder);
    for (; ; folder = dirname(folder)) {
      if (isBundle(folder)) return folder;
      if (folder === dirname(folder)) return null;
    }
  } catch {
    // The write that follows reports the error.
    return null;
  }
}

function readJsonFile(file: string): unknown {
  try {
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    return null;
  }
}

function asArray(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
