// The page that submits a job file. It is drawn from one draft, and what is wrong with the file is marked at its lines.
import { choice, namesDataset } from './datasets.js';
import { count, h } from './dom.js';
import { Draft } from './draft.js';
import { Source } from './source.js';
import { Submission } from './submission.js';

let page = null; // stays, with its upload, while the user looks at other pages

// The draft lists every uploaded file, so storing it after each keystroke would make typing slow.
document.addEventListener('visibilitychange', () => page?.draft.save());
window.addEventListener('pagehide', () => page?.draft.save());

// justSubmitted reports whether the page has submitted a job last. A coordinator records its run a moment later.
export const justSubmitted = (id) => page?.draft.outcome?.id === id;

// submitPage returns the page as the user has left it. A submission that a reload has interrupted goes on,
// but not one that the user had stopped.
export function submitPage() {
  if (!page) {
    page = new SubmitPage(Draft.load());
    if (page.draft.unanswered && !page.draft.outcome) page.send(false);
  }
  page.offer();
  return page;
}

// edit opens the page with the file of a job, and with its data. It copies the draft, because a submission that is
// under way keeps its own.
export function edit(file, job) {
  const draft = Object.assign(new Draft(), page?.draft ?? Draft.load());
  draft.replace(file, 'job', { job });
  page = new SubmitPage(draft);
  draft.save();
  location.hash = '#/submit';
}

// problems finds the places in an error: [{ line, column, text }].
export const problems = (error) => [...error.matchAll(/^job\.yaml:(\d+):(\d+): (.*)$/gm)].map(([, line, column, text]) => ({ line: Number(line), column: Number(column), text }));

// remarks returns the rest of an error, without its places and the lines that it quotes.
const remarks = (error) => error.replace(/^(job\.yaml:\d+:\d+: | *\d* \|).*\n?/gm, '').trim();

// describe shows the splits that the cluster has found, and what the user should know about the chosen data.
function describe(draft) {
  const warning = (text) => h('div', { className: 'warning' }, text);
  if (draft.data.names && namesDataset(draft.text) && !draft.mentionsFiles()) return [warning('The job file names a dataset, so it does not read the chosen files.')];
  if (!draft.proposed) return [];

  const { splits, target, notes = [] } = draft.proposal;
  const line = (name) => {
    const split = splits.find((s) => s.name === name);
    return h('div', {}, h('b', {}, `${name}: `), split ? `${split.records ? `${count(split.records)} records in ` : ''}${split.path}` : 'no files; the job may hold out training records');
  };
  const lost = target && draft.target && !draft.hasTarget ? [warning(`These data have no column "${draft.target}", so the job predicts "${target}".`)] : [];
  return [...lost, ...['train', 'validation', 'test'].map(line), ...notes.map((note) => h('div', {}, note))];
}

class SubmitPage {
  busy = null; // 'proposing' or 'sending' while the cluster is being asked

  constructor(draft) {
    this.draft = draft;
    this.submission = new Submission(draft, () => this.draw());
    this.source = new Source(draft, () => this.changed());
    const on = (change) => async (e) => {
      await change(e.target);
      this.changed();
    };

    this.text = h('textarea', { spellcheck: false, 'aria-label': 'Job file', placeholder: 'Write a job file here, or choose data to get a proposal.', wrap: 'off', oninput: () => { draft.type(this.text.value); this.drawUnsaved(); },
      onscroll: () => { this.lines.scrollTop = this.text.scrollTop; }, onkeydown: (e) => { if (e.key === 'Enter' && (e.ctrlKey || e.metaKey) && !e.repeat) this.send(false); } });
    this.lines = h('div', { className: 'lines', 'aria-hidden': 'true' });
    this.columns = h('select', { onchange: on((e) => draft.change({ target: e.value })) });
    this.target = h('div', { className: 'controls' }, h('label', {}, 'Column to predict', this.columns));
    this.splits = h('div', { className: 'splits' });
    this.datasets = h('div', { className: 'controls', hidden: true });
    this.earlier = h('div', { className: 'controls dim' }, 'A job file that you wrote was replaced.', h('button', { type: 'button', onclick: on(() => draft.restore()) }, 'Restore it'));
    this.result = h('div', { className: 'result', role: 'status' });
    this.allMachines = h('input', { type: 'checkbox', id: 'all-machines', onchange: () => { draft.change({ allMachines: this.allMachines.checked }); this.draw(); } });

    const open = h('input', { type: 'file', accept: '.yaml,.yml', className: 'hidden', onclick: () => { open.value = ''; },
      onchange: on(async () => { if (open.files[0]) draft.replace(await open.files[0].text(), 'user'); }) });
    const plan = h('label', { title: 'Plans the batch and the epochs for this cluster, which changes the result. Check shows the plan.' }, this.allMachines, 'Use all machines');
    // The cluster may answer before the second half of a double click, or before a held key repeats. Neither means another job.
    const submit = h('button', { type: 'button', className: 'main', onclick: (e) => { if (e.detail < 2) this.send(false); },
      onkeydown: (e) => { if (e.key === 'Enter' && e.repeat) e.preventDefault(); } }, 'Submit');
    const buttons = [h('button', { type: 'button', onclick: () => this.send(true) }, 'Check'), submit];
    this.inputs = h('fieldset', {},
      h('div', { className: 'controls' }, h('h1', { className: 'grow' }, 'Submit a job'), plan, h('label', { className: 'button' }, 'Open a job file…', open), ...buttons),
      this.source.element, this.datasets, this.earlier);
    this.element = h('article', { className: 'page form' },
      h('section', { className: 'card submit' }, this.inputs, this.target, this.splits, h('div', { className: 'editor' }, this.lines, this.text), this.result));
    this.draw();
  }

  // draw stores the draft and shows it.
  draw() {
    if (page === this) this.draft.save();
    this.drawUnsaved();
  }

  // drawUnsaved shows the draft. It keeps the elements that can have the focus.
  drawUnsaved() {
    const { draft, busy } = this;
    this.inputs.disabled = Boolean(busy);
    this.source.draw();
    this.allMachines.checked = draft.allMachines;
    this.earlier.hidden = !draft.earlier;

    const columns = draft.proposed ? draft.proposal.columns ?? [] : [];
    if (JSON.stringify(columns) !== JSON.stringify([...this.columns.options].map((o) => o.value))) this.columns.replaceChildren(...columns.map((name) => h('option', { value: name }, name)));
    this.columns.value = draft.hasTarget ? draft.target : draft.proposal?.target;
    this.columns.disabled = busy === 'sending'; // during a proposal, the arrow keys may go on to the next column
    this.target.hidden = !columns.length;
    this.splits.replaceChildren(...describe(draft));

    if (this.text.value !== draft.text) this.text.value = draft.text;
    this.text.readOnly = Boolean(busy);
    const wrong = new Set(draft.outcome?.text === draft.text ? problems(draft.outcome.error).map((p) => p.line) : []);
    this.lines.replaceChildren(...draft.text.split('\n').map((_, i) => h('div', { className: wrong.has(i + 1) ? 'wrong' : '' }, i + 1)));
    if (!busy) this.result.replaceChildren(...this.outcome());
  }

  // outcome returns the elements that say how the last action ended.
  outcome() {
    if (!this.draft.outcome) return [];
    const { id, notes, error } = this.draft.outcome;
    if (!error) return [h('p', { className: 'good' }, id ? 'Submitted: ' : 'Nothing is wrong with it.', id ? h('a', { href: `#/run/${encodeURIComponent(id)}` }, id) : ''), ...notes.map((n) => h('p', {}, n))];

    const found = problems(error);
    const rest = found.length ? remarks(error) : error;
    return [...found.map((p) => h('button', { type: 'button', className: 'problem', onclick: () => this.go(p) }, h('b', {}, `line ${p.line}`), p.text)),
      rest && h('pre', { className: 'error' }, rest)];
  }

  // changed draws the draft, and gets a proposal if the draft needs one.
  changed() {
    this.draw();
    if (this.draft.needsProposal && !this.draft.outcome) this.send(true);
  }

  // send checks or submits the job, and locks the form meanwhile. If the chosen data have no job file yet, it only
  // gets a proposal, so that the user sees the job before it is trained.
  async send(check) {
    if (this.busy) return;
    const { draft, submission } = this;
    const focused = this.inputs.contains(document.activeElement) ? document.activeElement : null;
    this.busy = draft.needsProposal ? 'proposing' : 'sending';
    draft.outcome = null;
    this.result.replaceChildren(submission.element);
    this.draw();

    try {
      draft.outcome = await (draft.needsProposal ? submission.propose() : check ? submission.check() : submission.submit());
    } catch (error) {
      draft.outcome = { error: error.message, text: draft.text };
    }
    this.busy = null;
    this.draw();
    if (document.activeElement === document.body) focused?.focus({ preventScroll: true });
  }

  // offer lists the datasets that a job file can name.
  async offer() {
    const found = await choice((name) => { this.draft.useDataset(name); this.draw(); }).catch(() => []); // the file can be written without
    this.datasets.hidden = !found.length;
    this.datasets.replaceChildren(...found);
  }

  close() {}

  update() {}

  // go puts the cursor where a problem is.
  go({ line, column }) {
    const before = this.text.value.split('\n').slice(0, line - 1).join('\n').length + (line > 1 ? 1 : 0);
    this.text.focus();
    this.text.setSelectionRange(before + column - 1, before + column - 1);
  }
}
