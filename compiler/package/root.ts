// Locates the directory that contains package.json and templates/.

// In the sources, this file is two levels below the root. After a build, its code is in dist/, one level below.
export const packageRoot = new URL(
  import.meta.url.endsWith('.ts') ? '../../' : '../',
  import.meta.url,
);
