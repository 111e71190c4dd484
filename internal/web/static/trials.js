// The trials of a hyperparameter search, ranked as the search ranks them.
import { h, words } from './dom.js';
import { metricText, trialText } from './results.js';

const maxRows = 200;

// objective returns what a search ranked its trials by, in the form of an element of measures.
export function objective({ split, metric }) {
  return { name: 'objective', title: `${split} ${words(metric)}`, value: (r) => (r.trial.done ? r.trial.result : undefined) };
}

// ranked sorts runs: the winner, complete trials by their result, stopped ones, and last those without a result.
export function ranked(runs) {
  const group = (t) => (t.best ? 0 : !t.done || t.result === null ? 3 : t.stopped ? 2 : 1);
  return runs.toSorted(({ trial: a }, { trial: b }) => group(a) - group(b) || (a.maximize ? b.result - a.result : a.result - b.result) || a.number - b.number);
}

// trials returns a table of the runs of one search, with their objective and the values of these settings.
export function trials(runs, by, settings) {
  const result = (r) => (Number.isFinite(by.value(r)) || r.state === 'succeeded' ? metricText(by.value(r)) : h('span', { title: r.reason }, r.state));
  return h('div', { className: 'wide tall' }, h('table', { className: 'plain dense' },
    h('thead', {}, h('tr', {}, h('th', {}, 'Trial'), h('th', { className: 'number' }, by.title), ...settings.map((s) => h('th', {}, s)))),
    h('tbody', {}, ...ranked(runs).slice(0, maxRows).map((r) => h('tr', { className: r.trial.best ? 'best' : '' },
      h('td', {}, h('a', { href: `#/run/${encodeURIComponent(r.id)}` }, trialText(r.trial))),
      h('td', { className: 'number' }, result(r)), ...settings.map((s) => h('td', {}, r.settings?.[s] ?? '–')))))));
}
