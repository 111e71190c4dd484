// The page that submits a job file. What is wrong with it is marked at its lines.
import { ask } from './data.js';
import { choice, refer } from './datasets.js';
import { h } from './dom.js';

const example = `name: my-first-job
data: {format: csv, train: data/train.csv, target: price}
model:
  - dense: 64
  - relu
  - dense: 1
loss: mse
optimizer: {adam: {lr: 0.001}}
global_batch: 64
epochs: 10
`;

const draft = { file: null, dataOf: null }; // stays while the user looks at other pages

// edit opens the page with the file of a job, and with its data.
export function edit(file, job) {
  draft.file = file;
  draft.dataOf = job;
  location.hash = '#/submit';
}

// problems finds the places in an error: [{ line, column, text }].
export const problems = (error) => [...error.matchAll(/^job\.yaml:(\d+):(\d+): (.*)$/gm)].map(([, line, column, text]) => ({ line: Number(line), column: Number(column), text }));

export class SubmitPage {
  constructor() {
    this.text = h('textarea', { value: draft.file ?? example, spellcheck: false, 'aria-label': 'Job file', wrap: 'off', oninput: () => { draft.file = this.text.value; this.mark([]); }, onscroll: () => { this.lines.scrollTop = this.text.scrollTop; }, onkeydown: (e) => this.key(e) });
    this.lines = h('div', { className: 'lines', 'aria-hidden': 'true' });
    this.root = h('input', { value: localStorage.getItem('root') ?? '', placeholder: '/', onchange: () => localStorage.setItem('root', this.root.value) });
    this.result = h('div', { className: 'result', role: 'status' });
    const open = h('input', { type: 'file', accept: '.yaml,.yml', className: 'hidden', onchange: async () => { if (open.files[0]) { draft.file = this.text.value = await open.files[0].text(); this.mark([]); } } });
    this.buttons = [h('button', { type: 'button', onclick: () => this.send(true) }, 'Check'), h('button', { type: 'button', className: 'main', onclick: () => this.send(false) }, 'Submit')];
    this.element = h('article', { className: 'page stack' }, h('section', { className: 'card' },
      h('div', { className: 'controls' }, h('h1', {}, 'Submit a job'), h('label', { className: 'button' }, 'Open file…', open), this.source = h('span'), ...this.buttons),
      this.data = h('div', { className: 'controls', hidden: true }), h('div', { className: 'editor' }, this.lines, this.text), this.result));
    this.mark([]);
    this.showSource();
    this.offer();
  }

  // showSource says where the job's files are: those of an earlier job, or in a folder.
  showSource() {
    const forget = () => { draft.dataOf = null; this.showSource(); };
    const source = draft.dataOf
      ? h('span', { className: 'grow source' }, 'Uses the data of ', h('a', { href: `#/run/${encodeURIComponent(draft.dataOf)}` }, draft.dataOf), ' ', h('button', { type: 'button', onclick: forget }, 'Use a folder instead'))
      : h('label', { className: 'grow' }, 'Folder of the data on the cluster', this.root);
    this.source.replaceWith(source);
    this.source = source;
  }

  // follow shows the progress of a submission until the function that it returns is called.
  follow(request) {
    let waiting = true;
    const timer = setInterval(async () => {
      const p = await ask(`api/submissions/${request}`).catch(() => null); // send reports the errors that matter
      if (waiting && p?.doing) this.result.replaceChildren(`The cluster is ${p.doing}${p.done ? `: ${p.done.toLocaleString('en')}` : ''}${p.total ? ` of ${p.total.toLocaleString('en')}` : ''}…`);
    }, 1000);
    return () => { waiting = false; clearInterval(timer); };
  }

  // offer lists the datasets that a job file can name.
  async offer() {
    const found = await choice((name) => {
      draft.file = this.text.value = refer(this.text.value, name);
      this.mark([]);
    }).catch(() => []); // the file can be written without
    this.data.hidden = !found.length;
    this.data.replaceChildren(...found);
  }

  close() {}

  update() {}

  // mark numbers the lines, and marks those with a problem.
  mark(found) {
    const wrong = new Set(found.map((p) => p.line));
    this.lines.replaceChildren(...this.text.value.split('\n').map((_, i) => h('div', { className: wrong.has(i + 1) ? 'wrong' : '' }, i + 1)));
  }

  key(e) {
    if (e.key === 'Enter' && (e.ctrlKey || e.metaKey)) this.send(false);
  }

  async send(check) {
    for (const b of this.buttons) b.disabled = true;
    this.result.replaceChildren(check ? 'Checking the file and its data…' : 'Submitting…');
    const request = `page-${crypto.getRandomValues(new Uint32Array(4)).join('-')}`;
    const stop = this.follow(request);
    try {
      const { id, notes } = await ask('api/jobs', { file: this.text.value, data_root: this.root.value, data_of: draft.dataOf ?? '', request_id: request, check });
      this.mark([]);
      this.result.replaceChildren(h('p', { className: 'good' }, id ? 'Submitted: ' : 'Nothing is wrong with it.', id ? h('a', { href: `#/run/${encodeURIComponent(id)}` }, id) : ''), ...notes.map((n) => h('p', {}, n)));
    } catch (error) {
      const found = problems(error.message);
      this.mark(found);
      this.result.replaceChildren(...(found.length ? found.map((p) => h('button', { type: 'button', className: 'problem', onclick: () => this.go(p) }, h('b', {}, `line ${p.line}`), p.text)) : [h('pre', { className: 'error' }, error.message)]));
    } finally {
      stop();
      for (const b of this.buttons) b.disabled = false;
    }
  }

  // go puts the cursor where a problem is.
  go({ line, column }) {
    const before = this.text.value.split('\n').slice(0, line - 1).join('\n').length + (line > 1 ? 1 : 0);
    this.text.focus();
    this.text.setSelectionRange(before + column - 1, before + column - 1);
  }
}
