// Locates the directory that contains package.json and templates/.

// The package root is two directories above this source file, but only one above the built code in dist/.
export const packageRoot = new URL(
  import.meta.url.endsWith('.ts') ? '../../' : '../',
  import.meta.url,
);
