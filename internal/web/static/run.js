// The page of one run.
import { about } from './about.js';
import { state } from './columns.js';
import { ask } from './data.js';
import { age, count, duration, ended, h, number, progress, took, withinStep, words } from './dom.js';
import { Events } from './events.js';
import { examination } from './examination.js';
import { Panels } from './panels.js';
import { measures, metricText, resultText, trialText } from './results.js';
import { steering, steeringKey } from './steering.js';
import { justSubmitted } from './submit.js';

export class RunPage {
  constructor(runs, id) {
    this.runs = runs;
    this.id = id;
    this.head = h('div');
    this.buttons = h('div');
    this.panels = new Panels();
    this.model = h('div');
    this.events = new Events();
    this.facts = h('div');
    const below = h('div', {}, this.panels.element, h('div', { className: 'facts' }, this.model, this.facts));
    this.parts = [this.buttons, below];
    this.element = h('article', { className: 'page' }, h('header', { className: 'run' }, this.head, this.buttons), below);
  }

  close() { this.panels.close(); }

  redraw() { this.panels.redraw(); }

  // describe shows the network, the data and the behaviour of the model, which the server has when
  // a run begins and when it ends.
  async describe(when) {
    if (this.described === when) return;
    this.described = when; // at once, because the next update may come before the answer
    const url = `api/runs/${encodeURIComponent(this.id)}/model`;
    let found = {};
    try {
      found = await ask(url);
    } finally {
      if (!found.about && this.described === when) this.described = undefined;
    }
    this.showModel(found, when);
    if (found.pending) {
      ask(`${url}?examine`).catch((e) => ({ about: found.about, problem: e.message })).then((later) => this.showModel(later, when));
    }
  }

  showModel(found, when) {
    if (!found.about || this.described !== when) return;
    const note = found.pending ? 'Examining the model…' : found.problem && `The model cannot be examined: ${found.problem}`;
    this.model.replaceChildren(...(note ? [h('p', { className: 'empty' }, note)] : examination(found.examination)), ...about(found.about));
  }

  // showOnly replaces the run with a message.
  showOnly(message) {
    this.shown = undefined;
    this.head.replaceChildren(message);
    for (const part of this.parts) part.hidden = true;
  }

  async update() {
    if (justSubmitted(this.id) && !this.runs.known.has(this.id)) {
      this.showOnly(h('p', { className: 'empty' }, `${this.id} was submitted…`));
      return;
    }

    try {
      const found = await this.runs.detail(this.id);
      if (found === this.shown) return;
      this.shown = found;
      for (const part of this.parts) part.hidden = false;
      this.head.replaceChildren(...heading(found));
      this.panels.show([{ run: found, label: found.id }]);
      // What the user may have focused or selected is replaced only if it differs.
      replace(this.buttons, steeringKey(found, this.runs), () => steering(found, this.runs));
      replace(this.facts, `${found.run.events?.length} ${found.run.events?.at(-1)?.at} ${found.run.model} ${found.summary.workers}`, () => facts(found, this.events));
      await this.describe(ended(found.summary) ? found.summary.updated_at : 'goes on');
    } catch (error) {
      if (this.shown && error.status !== 404) return;
      const text = error.status === 404 ? `There is no run ${this.id}. It may have been deleted.` : error.message;
      this.showOnly(h('p', { className: 'empty' }, `${text} `, h('a', { href: '#/' }, 'Show all runs')));
    }
  }
}

// replace fills an element anew if the key of its content has changed.
function replace(element, key, make) {
  if (element.dataset.key === key) return;
  element.dataset.key = key;
  element.replaceChildren(...make());
}

function heading({ summary: s, run, steps, train_command: command }) {
  const bar = !ended(s) && s.started_at && h('div', { className: 'progress' }, h('progress', { value: progress(s), 'aria-label': 'Progress' }),
    `epoch ${Math.min(s.epoch + 1, s.epochs)} of ${s.epochs}${withinStep(s) && `, ${withinStep(s)}`}${s.seconds_left ? `, ${duration(s.seconds_left)} left` : ''}`);
  return [
    h('div', { className: 'title' }, h('h1', {}, run.id), state(s), s.reason && !run.job.error && s.state !== 'interrupted' ? h('span', { className: 'dim' }, s.reason) : null),
    bar || null,
    run.job.error ? h('pre', { className: 'error' }, run.job.error) : null,
    s.state === 'interrupted' && s.reason ? h('pre', { className: 'error' }, s.reason) : null,
    ended(s) && s.state !== 'succeeded' ? stopLine(s, steps.at(-1), run.advice) : null,
    ...(run.job.warnings ?? []).map((w) => h('pre', { className: 'error' }, `Warning: ${w}`)),
    h('dl', { className: 'results' }, ...measures([s]).map((m) => h('div', {}, h('dt', {}, m.title), h('dd', {}, resultText(s, m.value(s))))),
      s.trial && h('div', {}, h('dt', {}, 'trial'), h('dd', {}, trialText(s.trial))),
      h('div', {}, h('dt', {}, 'time'), h('dd', {}, duration(took(s)))), h('div', {}, h('dt', {}, 'submitted'), h('dd', {}, age(s.submitted_at)))),
    newValuesLine(run),
    keptLine(run, s),
    startLine(run),
    command && h('div', { className: 'command' }, 'This is the best trial. A search keeps no models, but this command trains it again:', h('pre', {}, command)),
  ].filter(Boolean);
}

// stopLine says how far an unfinished run got, and repeats the command's advice on how to continue it.
function stopLine(s, step, advice) {
  const epoch = Math.min(Math.ceil(step / s.steps_per_epoch), s.epochs);
  const far = step ? `The curves end at step ${count(step)}, in epoch ${count(epoch)} of ${count(s.epochs)}.` : 'No step was recorded.';
  return h('div', { className: 'stop' }, far, advice && h('pre', {}, advice));
}

// newValuesLine explains the second score of a table whose rows belong together.
function newValuesLine({ new_values: n }) {
  if (!n) return null;
  const second = n.unmeasured ? `There is no score for new values, because ${n.unmeasured}.` : 'The results for new values come from a second training that left some out.';
  return h('p', { className: 'dim new-values' }, `The values of “${n.column}” repeat and explain much of the target, so the validation and test results hold only for values that the model knows. ${second}`);
}

// keptLine explains the results if they are not those at the end of the curves.
function keptLine({ job: { history }, result }, s) {
  const last = history?.at(-1);
  if (!last || !(result?.epoch >= 0 && result.epoch < last.epoch)) return null;
  const why = s.state === 'succeeded' && !result.refit_steps ? 'the best one, whose weights the model has kept' : ended(s) ? 'the best one' : 'the best one so far';
  return h('p', { className: 'dim kept' }, `These results are from epoch ${result.epoch + 1}, ${why}. The curves go on to epoch ${last.epoch + 1}.`);
}

// startLine shows the evaluation of the start weights, if the run has one.
function startLine({ job: { history }, result }) {
  const start = history?.at(-1)?.start ?? history?.[0]?.start;
  if (!start) return null;
  const results = ['validation', 'test'].filter((split) => start[`${split}_loss`] !== undefined).flatMap((split) =>
    Object.entries({ ...start[`${split}_metrics`], loss: start[`${split}_loss`] }).map(([name, v]) => `${split} ${words(name)} ${metricText(v)}`));
  const note = start.seen ? ' The start model may have been trained on these records.' : result?.epoch < 0 ? ' No epoch has been better.' : '';
  return h('p', { className: 'dim start' }, `At the start: ${results.join(', ')}.${note}`);
}

function facts({ run, summary: s, file }, events) {
  const j = run.job;
  const rows = [['job file', run.file], ['settings', Object.entries(s.overrides ?? {}).map((f) => f.join('=')).join('\n')], ['workers', s.workers?.join(' ')], ['model', run.model], ['owner', j.owner], ['weights sha256', j.weights_sha256 && h('code', {}, j.weights_sha256)],
    ['parameters', number(j.parameters)], ['records', number(j.records)], ['lanes', j.lanes],
    ['machine', `${run.machine.host}, ${run.machine.system}, ${run.machine.cores} cores`], ['version', run.machine.version]];
  return [
    h('section', {}, h('h2', {}, 'Run'), h('table', { className: 'pairs' }, ...rows.filter(([, v]) => v).map(([k, v]) => h('tr', {}, h('th', { scope: 'row' }, k), h('td', {}, v))))),
    h('section', {}, h('h2', {}, 'Job file'), h('pre', { tabIndex: 0 }, file)),
    run.events?.length ? events.show(run.events) : null,
  ].filter(Boolean);
}
