import { defineConfig } from 'vitest/config';
import config from '../vitest.config.ts';

export default defineConfig({
  ...config,
  test: {
    ...config.test,
    include: ['test/bench/rows.ts'],
    testTimeout: 3_600_000,
    disableConsoleIntercept: true,
  },
});
