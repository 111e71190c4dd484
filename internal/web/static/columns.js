// The columns of the list of runs. Each is { name, title, value, text }: value sorts and filters, and text is shown.
import { age, begun, duration, ended, h, progress, took } from './dom.js';
import { measures, overridden, resultText, trialText } from './results.js';

// state returns the badge with a run's state.
export function state(r) {
  const text = ended(r) || r.state !== 'running' ? r.state : `running ${Math.floor(100 * progress(r))} %`;
  return h('span', { className: `state ${r.state}`, title: r.reason || r.state }, text);
}

// columns returns every column that these runs have. The first click on a column with `up` sorts in ascending order,
// which for a result puts the best run on top.
export function columns(all) {
  const settings = new Set();
  for (const r of all) for (const name in r.settings) settings.add(name);
  const higherIsBetter = new Set(all.flatMap((r) => r.higher_is_better ?? []));
  const plain = (v) => (v === undefined || v === '' || Number.isNaN(Number(v)) ? v : Number(v));
  const depth = (name) => name.split(/[.[]/).length;
  return [
    { name: 'id', title: 'Run', value: (r) => r.id, up: true },
    { name: 'state', title: 'State', value: (r) => r.state, text: state, up: true },
    { name: 'owner', title: 'Owner', value: (r) => r.owner, up: true },
    { name: 'trial', title: 'Trial', value: (r) => r.trial?.number, text: (r) => (r.trial ? trialText(r.trial) : '–'), up: true },
    ...measures(all).map((m) => ({ ...m, text: (r) => resultText(r, m.value(r)), number: true, up: !higherIsBetter.has(m.metric) })),
    { name: 'epoch', title: 'Epochs', value: (r) => r.epoch, text: (r) => `${r.epoch}/${r.epochs}`, number: true },
    { name: 'time', title: 'Time', value: took, text: (r) => duration(took(r)), number: true },
    { name: 'begun', title: 'Submitted', value: begun, text: (r) => age(begun(r)), number: true },
    ...[...settings].sort().sort((a, b) => depth(a) - depth(b))
      .map((name) => ({ name: `set ${name}`, setting: name, title: name, value: (r) => plain(r.settings?.[name]), text: (r) => r.settings?.[name] ?? '–', up: true })),
  ];
}

// informative returns the columns that say something about these runs, and those that the user has asked for. A job
// has dozens of settings, so a setting must have been overridden or differ between the runs. Overridden ones come first.
export function informative(all, rows, asked) {
  const changed = overridden(rows);
  const useful = all.filter((c) => {
    if (c.name === 'id' || asked.includes(c) || changed.includes(c.setting)) return true;
    const first = rows.find((r) => c.value(r) !== undefined);
    return first && (!c.setting || (c.setting !== 'name' && rows.some((r) => c.text(r) !== c.text(first))));
  });
  const rank = (c) => (!c.setting ? 0 : asked.includes(c) || changed.includes(c.setting) ? 1 : 2);
  return useful.sort((a, b) => rank(a) - rank(b));
}

// narrow returns the few columns that fit beside the charts. If the runs are sorted or filtered by a result or by a
// setting, then that one is among them.
export function narrow(all, rows, sorted, filtered) {
  const read = filtered.filter((c) => c.split);
  const result = sorted?.split ? sorted : oneResult(rows, read.length ? read : all.filter((c) => c.split), !read.length);
  const setting = [sorted, ...filtered].find((c) => c?.setting && rows.some((r) => typeof c.value(r) === 'number'));
  return [...all.filter((c) => ['id', 'state', 'owner'].includes(c.name)), setting, result].filter(Boolean);
}

// oneResult returns one column for the result of each run: the first of these columns that it has or, with byObjective,
// what its search ranks by. If those differ between the runs, each cell names its own.
function oneResult(rows, results, byObjective) {
  const own = (r) => results.find((c) => (r.trial && byObjective ? c.split === r.trial.split && c.metric === r.trial.metric : c.value(r) !== undefined));
  const all = new Set(rows.map(own).filter(Boolean));
  const [first] = all;
  if (all.size < 2) return first;
  const named = (c, r) => (c?.value(r) === undefined ? '–' : [h('small', { className: 'dim' }, c.title), ' ', c.text(r)]);
  return { ...first, title: 'Result', hint: `Sort by ${first.title}`, text: (r) => named(own(r), r) };
}
