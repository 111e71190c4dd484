// The results of runs. Each belongs to a split, and is never shown without its name.
import { number, words } from './dom.js';

const splits = ['validation', 'test', 'new_values', 'training'];

// metricText formats a result: null is a metric that is undefined, undefined one that a run lacks.
export const metricText = (v) => (v === null ? 'undefined' : number(v));

// resultText formats a result of a run. A run that has failed has no result, rather than an undefined one.
export const resultText = (run, v) => metricText(run.state === 'failed' ? v ?? undefined : v);

// overridden returns the names of the settings that the user or a search has set in any of these runs.
export const overridden = (runs) => [...new Set(runs.flatMap((r) => r.overridden ?? []))].sort();

// measures returns the results that any of these runs has, each { split, metric, name, title, value }:
// split by split, the loss last.
export function measures(runs) {
  return splits.flatMap((split) => {
    const metrics = new Set();
    for (const r of runs) for (const metric in r.results?.[split]) metrics.add(metric);
    return [...metrics].sort((a, b) => (a === 'loss') - (b === 'loss') || (a < b ? -1 : 1))
      .map((metric) => ({ split, metric, name: `${split}.${metric}`, title: `${words(split)} ${words(metric)}`, value: (r) => r.results?.[split]?.[metric] }));
  });
}

// trialName names a run within its search, and marks the winner.
export const trialName = ({ number: n, best }) => `${n ? `Trial ${n}` : 'Baseline'}${best ? ' ★' : ''}`;

// trialText names the part of a run in its search, such as "3, best".
export const trialText = ({ number: n, baseline, stopped, best }) => [n, baseline && 'baseline', stopped && `stopped after epoch ${stopped}`, best && 'best'].filter(Boolean).join(', ');
