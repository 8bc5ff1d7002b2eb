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
import { digestSource } from './package/source.ts';

const root = fileURLToPath(new URL('..', import.meta.url));
const outdir = resolve(process.argv[2] ?? root, 'dist');

removeTemporaryGlobalLink();
installDependencies();
rmSync(outdir, { recursive: true, force: true });
await buildProgramWithEsbuild();
writeFileSync(join(outdir, 'source-digest'), digestSource());
execFileSync(process.execPath, [join(outdir, 'emit/prebuild.js')], { stdio: 'inherit' });
writeFileSync(join(outdir, 'commit'), getCommitHash());

/**
 * Removes a broken link that `npm install --global GIT_URL` would leave behind. npm builds plan in a temporary clone,
 * with a nested install that inherits --global. The nested install replaces the destination directory with a link to
 * the clone, and npm later deletes the clone. An empty directory can safely replace the link: because of
 * `bundleDependencies`, the destination was empty before.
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
  // The npm process that started this build exports its options, such as --global. Override them for `npm ci`.
  const overrides = ['--global=false', '--location=project', '--dry-run=false', `--prefix=${root}`];
  execFileSync('npm', ['ci', '--include=dev', '--ignore-scripts', ...overrides], {
    cwd: root,
    stdio: ['ignore', process.stderr, process.stderr],
  });
}

/** Combines plan's own code and its dependencies with esbuild. This has nothing to do with a recovery bundle. */
async function buildProgramWithEsbuild() {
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
    // These packages load files from their own directories, so they cannot be bundled.
    external: ['shellcheck', 'jq-wasm'],
    // Define require(), which ES modules lack. The bundled CommonJS dependencies use it for Node's built-in modules.
    banner: {
      js: "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);",
    },
    logLevel: 'warning',
  });
}

/** Returns the abbreviated hash of the current git commit, or an empty string outside a git checkout. */
function getCommitHash() {
  const args = ['--git-dir=.git', 'describe', '--always', '--dirty', '--abbrev=12', '--exclude=*'];
  return spawnSync('git', args, { cwd: join(outdir, '..'), encoding: 'utf8' }).stdout ?? '';
}
