import { fileURLToPath } from 'node:url';
import { $ } from 'zx';

const script = fileURLToPath(new URL('install-packages.sh', import.meta.url));

/** Installs Debian packages, or throws an error that names them. */
export async function installPackages(...packages: readonly string[]): Promise<void> {
  await $`bash ${script} ${packages}`;
}
