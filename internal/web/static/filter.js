// The filter of the list of runs. Each of its terms is a comparison such as lr<0.01, or a word to look for.
import { trialText } from './results.js';

// aliases maps other usual spellings to the name of a setting.
const aliases = new Map([['optimizer.lr', 'lr'], ['learning_rate', 'lr'], ['global_batch', 'batch_size']]);

const text = (r) => [r.id, r.name, r.state, r.owner, r.trial?.search, r.trial && trialText(r.trial), ...Object.entries(r.overrides ?? {}).map((o) => o.join('='))].join(' ').toLowerCase();

const nameOf = (column) => (column.setting ?? column.name).toLowerCase();

// named returns the columns that a name may mean, the most likely first. The start of a name may be left out, so
// accuracy means the validation, test and training accuracy, in that order.
function named(typed, columns) {
  const path = typed.replace(/^(optimizer|schedule|loss)\.\w+\./, '$1.'); // a job file also names the kind, as in optimizer.adam.lr
  const name = aliases.get(path) ?? path;
  const exact = columns.filter((c) => [name, typed].includes(nameOf(c)));
  const others = columns.filter((c) => nameOf(c).endsWith(`.${name}`) || (!exact.length && c.title.toLowerCase() === name));
  return [...exact, ...others];
}

// term returns { test, columns, problem }: the test for a run, the columns that it reads, and why it may match nothing.
function term(word, all) {
  const contains = (r) => text(r).includes(word);
  const [, name, sign, limit] = word.match(/^([^<>=]+)([<>]=?|=)(.*)$/) ?? [];
  if (!name) return { test: contains, columns: [] };

  const columns = named(name, all);
  if (!columns.length) {
    const start = name.split('.').at(-1).slice(0, 2);
    const similar = all.map(nameOf).filter((other) => other.split('.').at(-1).startsWith(start)).slice(0, 3);
    return { test: contains, columns, problem: `No run has a setting or result named “${name}”.${similar.length ? ` Did you mean ${similar.join(' or ')}?` : ''}` };
  }
  if (!limit) return { test: () => true, columns }; // the user is still typing
  if (Number.isNaN(Number(limit))) {
    if (sign === '=') return { test: (r) => columns.some((c) => String(c.value(r)).toLowerCase() === limit), columns };
    return { test: () => false, columns, problem: `“${limit}” is not a number such as 0.01 or 1e-3.` };
  }

  // The first number counts. That skips the name of the loss function in loss<1.
  const test = (r) => {
    const v = columns.map((c) => c.value(r)).find((found) => found === null || typeof found === 'number') ?? NaN;
    return (sign[0] === '<' && v < limit) || (sign[0] === '>' && v > limit) || (sign.endsWith('=') && v === Number(limit));
  };
  return { test, columns };
}

// filter returns the runs that match every term, the columns that the terms read, and a hint if no run matches.
export function filter(typed, runs, columns) {
  let words = typed.toLowerCase().replace(/\s*([<>]=?|=)\s*/g, '$1').replace(/\blearning rate(?=[<>=])/g, 'lr');
  for (const c of columns.filter((column) => column.split)) { // the title of a result has spaces, as in "test accuracy"
    for (const sign of '<>=') words = words.replaceAll(c.title.toLowerCase() + sign, nameOf(c) + sign);
  }

  const terms = words.split(/\s+/).filter(Boolean).map((word) => term(word, columns));
  const rows = runs.filter((r) => terms.every(({ test }) => test(r)));
  const problem = terms.find((t) => t.problem)?.problem ?? 'No run matches. Filter by a word of a name, or by a comparison such as lr<0.01.';
  return { rows, read: terms.flatMap((t) => t.columns), hint: runs.length && !rows.length ? problem : '' };
}
