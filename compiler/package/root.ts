// Locates the directory that contains package.json and templates/.

// The sources have this file in compiler/package/; the build merges it into a chunk directly under dist/.
export const packageRoot = new URL(
  import.meta.url.endsWith('.ts') ? '../../' : '../',
  import.meta.url,
);
