import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vitest/config';

export default defineConfig({
  root: fileURLToPath(new URL('..', import.meta.url)),
  test: {
    include: ['test/{browser,compiler,conventions,databases,drill}/**/*.test.ts', 'test/*.test.ts'],
    // `npm test` leaves out what is slow, and CI what is exhaustive. `npm run test:all` runs both.
    tags: [{ name: 'slow' }, { name: 'exhaustive' }],
    globalSetup: 'test/tools/temporary-directory.ts',
    // Files share the modules that a worker has loaded, and with them the parsed bash library.
    isolate: false,
    unstubEnvs: true,
    // vitest leaves one processor to the person at the keyboard; nobody waits for another window here.
    maxWorkers: '100%',
    // A machine that does other things at the same time makes no test fail.
    testTimeout: 900_000,
    hookTimeout: 360_000,
  },
});
