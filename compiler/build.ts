// Builds the command-line program into dist/, under the project or under the directory given as an argument.

import { execFileSync, spawnSync } from 'node:child_process';
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));
const outdir = resolve(process.argv[2] ?? root, 'dist');

removeTemporaryGlobalLink();
installDependencies();
rmSync(outdir, { recursive: true, force: true });
await bundleProgram();
execFileSync(process.execPath, [join(outdir, 'emit/prebuild.js')], { stdio: 'inherit' });
writeFileSync(join(outdir, 'commit'), describeCommit());

/**
 * For `npm install --global GIT_URL`, npm prepares a temporary clone with a nested install that
 * inherits --global. That replaces the destination with a link to the clone, which npm then deletes.
 * Put the empty directory back. `bundleDependencies` ensures that nothing else was in it.
 */
function removeTemporaryGlobalLink() {
  const { _PACOTE_NO_PREPARE_: gitSource, npm_config_global_prefix: prefix } = process.env;
  if (gitSource === undefined || prefix === undefined) return;
  const { name } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const destination = join(prefix, 'lib/node_modules', name);
  if (!existsSync(destination) || !lstatSync(destination).isSymbolicLink()) return;
  if (realpathSync(destination) !== realpathSync(root)) return;
  unlinkSync(destination);
  mkdirSync(destination);
}

function installDependencies() {
  if (existsSync(join(root, 'node_modules/esbuild'))) return;
  // The calling npm exports its own options, such as --global, and they must not apply here.
  const overrides = ['--global=false', '--location=project', '--dry-run=false', `--prefix=${root}`];
  execFileSync('npm', ['ci', '--include=dev', '--ignore-scripts', ...overrides], {
    cwd: root,
    stdio: ['ignore', process.stderr, process.stderr],
  });
}

async function bundleProgram() {
  const { build } = await import('esbuild');
  await build({
    absWorkingDir: root,
    entryPoints: ['compiler/cli.ts', 'compiler/emit/prebuild.ts'],
    outdir,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node26',
    mainFields: ['module', 'main'],
    // These load files from their own package directories.
    external: ['shellcheck', 'jq-wasm'],
    // Bundled CommonJS dependencies call require() for Node's built-in modules.
    banner: {
      js: "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);",
    },
    logLevel: 'warning',
  });
}

/** Returns the abbreviated commit, or an empty string outside a git checkout. */
function describeCommit() {
  const args = ['--git-dir=.git', 'describe', '--always', '--dirty', '--abbrev=12', '--exclude=*'];
  return spawnSync('git', args, { cwd: join(outdir, '..'), encoding: 'utf8' }).stdout ?? '';
}
