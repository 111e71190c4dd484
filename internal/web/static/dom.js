// Elements and the texts in them. Text of users always becomes a text node, never HTML.

// h makes an element. Properties that begin with "on" are listeners, those that elements lack
// are attributes.
export function h(tag, props = {}, ...children) {
  const e = document.createElement(tag);
  for (const [name, value] of Object.entries(props)) {
    if (value === undefined || value === null || value === false) continue;
    if (name.startsWith('on')) e.addEventListener(name.slice(2), value);
    else if (name === 'color') e.style.setProperty('--color', value);
    else if (name in e && !name.startsWith('aria')) e[name] = value;
    else e.setAttribute(name, value === true ? '' : value);
  }
  e.append(...children.flat(Infinity).filter((c) => c !== undefined && c !== null && c !== false));
  return e;
}

// refill replaces the children of an element, but keeps the sideways scroll of its table and the focus. It recognizes
// the focused element by its data-key or its link.
export function refill(element, ...children) {
  const keyOf = (e) => e.dataset.key ?? e.href;
  const focused = element.contains(document.activeElement) && keyOf(document.activeElement);
  const scrolled = [...element.querySelectorAll('.wide')].map((e) => e.scrollLeft);
  element.replaceChildren(...children);
  element.querySelectorAll('.wide').forEach((e, i) => { e.scrollLeft = scrolled[i] ?? 0; });
  if (focused) [...element.querySelectorAll('a, button')].find((e) => keyOf(e) === focused)?.focus({ preventScroll: true });
}

// count formats a whole number as 12,345. toLocaleString would take 50 ms the first time.
export const count = (v) => String(v).replace(/\B(?=(\d{3})+$)/g, ',');

// number formats a measured value with four digits.
export function number(v) {
  if (v === undefined || v === null || Number.isNaN(v)) return '–';
  const size = Math.abs(v);
  if (size !== 0 && (size < 1e-4 || size >= 1e7)) return Number(v.toPrecision(3)).toExponential().replace('e+', 'e');
  if (size >= 1000) return count(Math.round(v));
  return String(Number(v.toPrecision(4)));
}

// datum formats a value of the user's data, or a prediction of one, as a file would hold it: 2007, 23393689 or 0.123457.
export function datum(v) {
  if (!Number.isFinite(v)) return '–';
  return String(Math.abs(v) >= 1e5 ? Math.round(v) : Number(v.toPrecision(6)));
}

// short formats a number for an axis: 120k, 1.5M.
export function short(v) {
  const size = Math.abs(v);
  if (size < 1e4 || size >= 1e12) return number(v);
  const [by, unit] = size >= 1e9 ? [1e9, 'G'] : size >= 1e6 ? [1e6, 'M'] : [1e3, 'k'];
  return `${Number((v / by).toPrecision(4))}${unit}`;
}

// bytes formats a size as 1.5 GiB.
export function bytes(v) {
  if (v < 1024) return `${Math.round(v)} B`;
  const [power, unit] = v >= 2 ** 40 ? [40, 'TiB'] : v >= 2 ** 30 ? [30, 'GiB'] : v >= 2 ** 20 ? [20, 'MiB'] : [10, 'KiB'];
  return `${Number((v / 2 ** power).toPrecision(3))} ${unit}`;
}

// duration formats seconds as 1 h 5 min.
export function duration(seconds) {
  if (!Number.isFinite(seconds)) return '–';
  if (seconds < 10) return `${seconds.toFixed(1)} s`;
  if (seconds < 60) return `${Math.round(seconds)} s`;
  const minutes = Math.round(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours < 48) return `${hours} h ${minutes % 60} min`;
  return `${Math.floor(hours / 24)} d ${hours % 24} h`;
}

// ago says how long ago a time was.
export function ago(time) {
  if (!time) return '–';
  const seconds = (Date.now() - new Date(time)) / 1000;
  return seconds < 5 ? 'now' : `${duration(seconds)} ago`;
}

// age returns an element that says how long ago a time was. app.js keeps its text current.
export const age = (time) => h('time', { dateTime: time }, ago(time));

// took returns the seconds that a run has taken so far.
export function took(run) {
  if (!run.started_at) return NaN;
  return (new Date(run.ended_at ?? run.updated_at) - new Date(run.started_at)) / 1000;
}

// begun returns when a run was submitted, as text that sorts.
export const begun = (run) => run.submitted_at ?? run.updated_at;

// ended reports whether a run is over, whatever its outcome.
export const ended = (run) => Boolean(run.ended_at);

// progress returns the part of its steps that a run has done, 0 to 1.
export function progress(run) {
  const all = run.refit_steps ? (run.epoch + 1) * run.steps_per_epoch + run.refit_steps : run.epochs * run.steps_per_epoch;
  return all > 0 ? Math.min(1, (run.epoch * run.steps_per_epoch + run.step + (run.step_fraction ?? 0)) / all) : 0;
}

// withinStep says how far a run has come in a long step; it is empty for short ones.
export const withinStep = (run) => (run.step_fraction ? `step ${count(run.step + 1)} of ${count(run.steps_per_epoch)} at ${Math.floor(100 * run.step_fraction)} %` : '');

// words turns a name of a field into words: learning_rate is "learning rate".
export const words = (name) => name.replaceAll('_', ' ');
