// Caches a function of a string. The scripts in a bundle share most of their text.

export function memoize<T>(compute: (text: string) => T): (text: string) => T {
  const cache = new Map<string, T>();
  return (text) => {
    const known = cache.get(text);
    if (known !== undefined) return known;
    const result = compute(text);
    cache.set(text, result);
    return result;
  };
}
