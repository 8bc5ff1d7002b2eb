// Separates the Control Plane's own time from that of the scripts.

/** The seconds during which at least one task that a script waited for was running, from the scripts' log. */
export function measureTaskTime(log: string): number {
  const periods = [...log.matchAll(/The Control Plane ran .* from (\S+) to (\S+)$/gmu)]
    .map(([, from = '', to = '']) => ({ from: Date.parse(from), to: Date.parse(to) }))
    .filter(({ to }) => !Number.isNaN(to))
    .sort((a, b) => a.from - b.from);
  let [total, end] = [0, 0];
  for (const { from, to } of periods) {
    total += Math.max(0, to - Math.max(from, end));
    end = Math.max(end, to);
  }
  return total / 1000;
}
