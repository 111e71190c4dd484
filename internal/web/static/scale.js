// Axes: where a value lies between two ends, and which round values label them.

// ticks returns about n round values between two ends.
export function ticks(from, to, n) {
  const rough = (to - from) / Math.max(1, n);
  if (!(rough > 0)) return [from];
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 5, 10].map((m) => m * power).find((s) => s >= 0.7 * rough);
  const out = [];
  for (let i = Math.ceil(from / step - 1e-9); i * step <= to + step * 1e-9; i++) out.push(Number((i * step).toPrecision(12)));
  return out;
}

// logTicks returns powers of ten between two ends and, if there are few, their parts.
export function logTicks(from, to) {
  const [a, b] = [Math.log10(from), Math.log10(to)];
  const parts = b - a > 3 ? [1] : b - a > 1 ? [1, 3] : [1, 2, 3, 5, 7];
  const out = [];
  const skip = Math.max(1, Math.ceil((b - a) / 6));
  for (let p = Math.floor(a); p <= b; p += skip) {
    for (const m of parts) if (m * 10 ** p >= from && m * 10 ** p <= to) out.push(Number((m * 10 ** p).toPrecision(3)));
  }
  return out.length > 1 ? out : ticks(from, to, 4);
}

// extent returns the smallest and the largest value that is finite, and positive if it must be.
export function extent(lists, positive = false) {
  let [low, high] = [Infinity, -Infinity];
  for (const list of lists) {
    for (const v of list) {
      if (v === null || !Number.isFinite(v) || (positive && v <= 0)) continue;
      if (v < low) low = v;
      if (v > high) high = v;
    }
  }
  return low <= high ? [low, high] : null;
}

// bulk returns the extent of numbers without those that lie more than ten interquartile ranges outside the middle half.
export function bulk(numbers) {
  const sorted = numbers.toSorted((a, b) => a - b);
  const quarter = (sorted.length - 1) >> 2;
  const [low, high] = [sorted[quarter], sorted.at(-1 - quarter)];
  return extent([sorted.filter((v) => v >= low - 10 * (high - low) && v <= high + 10 * (high - low))]);
}

// smooth returns the moving average of values that TensorBoard draws: each old value counts
// weight times as much as the next, and the first ones are corrected for the missing past.
export function smooth(values, weight) {
  if (weight <= 0) return values;
  let [sum, norm] = [0, 0];
  return values.map((v) => {
    if (v === null || !Number.isFinite(v)) return v;
    sum = sum * weight + v;
    norm = norm * weight + 1;
    return sum / norm;
  });
}

// nearest returns the index of the value in an ascending list that is closest to x.
export function nearest(list, x) {
  let [low, high] = [0, list.length - 1];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (list[middle] < x) low = middle + 1;
    else high = middle;
  }
  return low > 0 && x - list[low - 1] < list[low] - x ? low - 1 : low;
}
