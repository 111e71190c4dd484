// Hyperparameter importance: the fraction of the variance of the results that each setting explains.
import { h } from './dom.js';
import { objective } from './trials.js';

// importance returns the importances that `lockstep tune` has printed for a search. They are stored with its best trial.
export function importance(runs) {
  const found = runs.find((r) => r.trial.importance)?.trial.importance;
  if (!found) return [h('p', { className: 'dim' }, 'The importance of each hyperparameter is recorded when a search of at least five trials ends.')];
  if (found.length < 2) return []; // a single hyperparameter explains everything

  const bar = (share) => { const i = h('i'); i.style.setProperty('--part', share); return i; };
  const row = (f) => h('tr', {}, h('td', {}, f.field), h('td', { className: 'number' }, `${Math.round(100 * f.share)} %`), h('td', { className: 'bar' }, bar(f.share)));
  return [h('h2', {}, `Importance for ${objective(runs[0].trial).title} `, h('small', {}, 'the fraction of the variance that one hyperparameter explains alone')),
    h('table', { className: 'plain dense' }, h('tbody', {}, found.map(row)))];
}
