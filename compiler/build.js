// Builds the command-line program into dist/, under the project or under the directory given as an argument.
// Plain JavaScript, because npm runs it in a fresh clone, where nothing can load TypeScript yet.
// It prints nothing on standard output, so that "$(npm pack)" is just the name of the package.

import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));
const outdir = resolve(process.argv[2] ?? root, 'dist');

installDependencies();
rmSync(outdir, { recursive: true, force: true });
await bundleProgram();
execFileSync(process.execPath, [join(outdir, 'emit/prebuild.js')], { stdio: 'inherit' });
writeFileSync(join(outdir, 'commit'), describeCommit());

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
    target: 'node20',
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
