export interface Filled {
  at: number[];
  /** For each line; null where it has no value. */
  values: (number | null)[][];
  /** Periods without a sample, as first and last time. */
  gaps: [number, number][];
}

/** Puts samples on a grid of steps, so that no line is drawn across a missing one. Times are seconds since 1970. */
export function fill(at: readonly number[], lines: readonly (readonly (number | null)[])[], from: number, to: number, step: number): Filled {
  const index = new Map(at.map((time, i) => [Math.floor(time / step), i]));
  const filled: Filled = { at: [], values: lines.map(() => []), gaps: [] };
  const last = Math.floor(to / step);
  for (let n = Math.floor(from / step); n <= last; n++) {
    const i = index.get(n);
    filled.at.push(n * step);
    lines.forEach((values, line) => filled.values[line]?.push(i === undefined ? null : (values[i] ?? null)));
    if (i !== undefined || n === last) continue; // the present step may not have its sample yet
    const gap = filled.gaps.at(-1);
    if (gap?.[1] === (n - 1) * step) gap[1] = n * step;
    else filled.gaps.push([n * step, n * step]);
  }
  return filled;
}
