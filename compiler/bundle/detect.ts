// Recognizes bundles from any release.

import { readdirSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { listPlanJsonPaths } from '../earlier/bundles.ts';
import { asRecord } from '../io/json.ts';
import { parseFormatVersion } from '../plan/format.ts';
import { bundledTools } from '../tools/tool.ts';
import { findOmittedFiles, mapFilesToArchives, type ScriptHosts } from './holders.ts';
import { manifestName, readManifest } from './manifest.ts';
import { exists, isDirectory, isFile } from './tree.ts';

/** Returns the path and the unvalidated contents of a bundle's plan.json, or null if the directory has no such file. */
export function findPlan(
  directory: string,
): { readonly file: string; readonly plan: unknown } | null {
  if (!isDirectory(directory)) return null;
  const paths = isFile(join(directory, 'plan.json'))
    ? ['plan.json']
    : listPlanJsonPaths(readdirSync(directory).map((name) => `${name}/plan.json`));
  for (const path of paths) {
    const file = join(directory, path);
    const plan = isFile(file) ? readJsonFile(file) : null;
    const { format, recovery } = asRecord(plan);
    const { host } = asRecord(recovery);
    const isPlan = parseFormatVersion(format) !== null && host !== undefined;
    if (isPlan && ['plan.json', `${host}/plan.json`].includes(path)) return { file, plan };
  }
  return null;
}

/** Whether a directory is a bundle. A SHA256SUMS file is not enough, because unrelated directories have one too. */
export function isBundle(directory: string): boolean {
  return isFile(join(directory, manifestName)) && findPlan(directory) !== null;
}

/** Infers the `--lost` and `--tools` options that a bundle was compiled with. */
export function inferCompileOptions(directory: string) {
  const listLostIds = (hosts: unknown) =>
    asArray(hosts).flatMap((host) => {
      const { id, state } = asRecord(host);
      return state === 'lost' ? [String(id)] : [];
    });
  const plan = findPlan(directory)?.plan;
  const declared = listLostIds(asRecord(readJsonFile(join(directory, 'inventory.json'))).hosts);
  const lost = listLostIds(asRecord(asRecord(plan).cluster).hosts);
  return {
    lost: lost.filter((id) => !declared.includes(id)),
    tools: bundledTools.safeParse(asRecord(plan).tools).data,
  };
}

/**
 * Maps each file that is missing from an unpacked host archive to a host whose archive has that file. Such files are
 * missing by design: a host's archive leaves out the files of the other hosts.
 */
export function findOmittedScripts(directory: string): ScriptHosts {
  if (!isBundle(directory)) return new Map();
  const manifest = readManifest(readFileSync(join(directory, manifestName), 'utf8')) ?? [];
  const holders = mapFilesToArchives(manifest.map(({ path }) => path));
  return findOmittedFiles(holders, (path) => exists(join(directory, path)));
}

/**
 * Returns the directory of the bundle that contains `path`, or null. Callers refuse to write there, because an extra
 * file would make that bundle fail verification.
 */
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
    // Ignore the error here, because the caller is about to write to this path and will report it then.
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
