// The page that submits a job file. What is wrong with it is marked at its lines.
import { ask, askPatiently } from './data.js';
import { choice, refer } from './datasets.js';
import { bytes, count, duration, h } from './dom.js';
import { Source } from './source.js';
import { upload } from './upload.js';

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

const maxUploads = 3; // of one submission: the coordinator that took the files may be lost

const newRequest = () => `page-${crypto.getRandomValues(new Uint32Array(4)).join('-')}`;
const withdraw = (request) => ask(`api/submissions/${request}/withdraw`, {}).catch(() => {}); // the cluster drops a silent upload anyway

let page = null; // stays, with its upload, while the user looks at other pages

// justSubmitted reports whether the page has submitted a job last. A coordinator records its run a moment later.
export const justSubmitted = (id) => page?.submitted === id;

// submitPage returns the page as the user has left it.
export function submitPage() {
  page ??= new SubmitPage();
  page.offer();
  return page;
}

// edit opens the page with the file of a job, and with its data.
export function edit(file, job) {
  if (!page || page.inputs.disabled) page = new SubmitPage(); // a submission that is under way keeps its own
  page.write(file);
  page.source.use(job);
  page.result.replaceChildren();
  location.hash = '#/submit';
}

// problems finds the places in an error: [{ line, column, text }].
export const problems = (error) => [...error.matchAll(/^job\.yaml:(\d+):(\d+): (.*)$/gm)].map(([, line, column, text]) => ({ line: Number(line), column: Number(column), text }));

// remarks returns the rest of an error, without its places and the lines that it quotes.
const remarks = (error) => error.replace(/^(job\.yaml:\d+:\d+: | *\d* \|).*\n?/gm, '').trim();

const stopButton = (controller) => h('button', { type: 'button', onclick: () => controller.abort() }, 'Stop');

// countdown returns a function that says how long the rest of a stage will take, at its rate so far.
function countdown() {
  let start = {};
  return (stage, done, total) => {
    if (stage !== start.stage || done < start.done) start = { stage, done, time: performance.now() };
    const seconds = (performance.now() - start.time) / 1000;
    return seconds > 2 && done > start.done && done < total ? `, about ${duration(seconds * (total - done) / (done - start.done))} left` : '';
  };
}

// splitsOf shows the splits that the cluster has found.
function splitsOf({ splits, notes = [] }) {
  const line = (name) => {
    const split = splits.find((s) => s.name === name);
    return h('div', {}, h('b', {}, `${name}: `), split ? `${split.records ? `${count(split.records)} records in ` : ''}${split.path}` : 'no files; the job may hold out training records');
  };
  return [...['train', 'validation', 'test'].map(line), ...notes.map((note) => h('div', {}, note))];
}

class SubmitPage {
  suggested = example; // a job file that the user has not written, so it may be replaced

  constructor() {
    this.text = h('textarea', { value: example, spellcheck: false, 'aria-label': 'Job file', wrap: 'off', oninput: () => this.edited(), onscroll: () => { this.lines.scrollTop = this.text.scrollTop; }, onkeydown: (e) => this.key(e) });
    this.lines = h('div', { className: 'lines', 'aria-hidden': 'true' });
    this.source = new Source(() => this.suggest());
    this.target = h('label', { hidden: true });
    this.source.element.append(this.target);
    this.splits = h('div', { className: 'splits', hidden: true });
    this.data = h('div', { className: 'controls', hidden: true });
    this.result = h('div', { className: 'result', role: 'status' });
    const open = h('input', { type: 'file', accept: '.yaml,.yml', className: 'hidden', onclick: () => { open.value = ''; }, onchange: async () => { if (open.files[0]) this.write(await open.files[0].text()); } });
    this.allMachines = h('input', { type: 'checkbox', id: 'all-machines' });
    const plan = h('label', { title: 'Plans the batch and the epochs for this cluster, which changes the result. Check shows the plan.' }, this.allMachines, 'Use all machines');
    const buttons = [h('button', { type: 'button', onclick: () => this.send(true) }, 'Check'), h('button', { type: 'button', className: 'main', onclick: () => this.send(false) }, 'Submit')];
    this.inputs = h('fieldset', {},
      h('div', { className: 'controls' }, h('h1', { className: 'grow' }, 'Submit a job'), plan, h('label', { className: 'button' }, 'Open a job file…', open), ...buttons),
      this.source.element, this.splits, this.data, h('div', { className: 'editor' }, this.lines, this.text));
    this.element = h('article', { className: 'page stack' }, h('section', { className: 'card' }, this.inputs, this.result));
    this.mark([]);
  }

  write(file) {
    this.text.value = file;
    this.edited();
  }

  edited() {
    this.target.hidden ||= this.text.value !== this.suggested;
    this.splits.hidden ||= this.text.value !== this.suggested;
    this.mark([]);
  }

  // suggest uploads the chosen data, and has the cluster write a job file for them, unless the user has written one.
  async suggest(target = '', uploaded = null) {
    const { files } = this.source;
    this.target.hidden = true;
    this.splits.hidden = true;
    if (!files.size || this.text.value !== this.suggested) return;

    await this.work(async () => {
      const send = () => this.upload(files, '');
      await this.withFiles(uploaded ?? await send(), send, async (listing) => {
        const found = await this.wait(h('span', {}, 'The cluster is reading the data…'), 'Stopped.', 'api/files/describe', { target, ...listing });
        this.showFound(found, listing);
      });
    });
  }

  // showFound shows the description of an upload.
  showFound(found, listing) {
    this.suggested = found.job_yaml;
    this.write(this.suggested);
    const options = (found.columns ?? []).map((name) => h('option', { value: name, selected: name === found.target }, name));
    this.target.replaceChildren('Column to predict', h('select', { onchange: (e) => this.suggest(e.target.value, listing) }, options));
    this.target.hidden = !options.length;
    this.splits.replaceChildren(...splitsOf(found));
    this.splits.hidden = false;
    this.result.replaceChildren();
  }

  // follow shows the progress of a submission in an element, until the function that it returns is called.
  follow(request, text) {
    const left = countdown();
    const timer = setInterval(async () => {
      const p = await ask(`api/submissions/${request}`).catch(() => null); // send reports the errors that matter
      if (p?.doing) text.replaceChildren(`The cluster is ${p.doing}${p.done ? `: ${p.done.toLocaleString('en')}` : ''}${p.total ? ` of ${p.total.toLocaleString('en')}` : ''}${left(p.doing, p.done, p.total)}…`);
    }, 1000);
    return () => clearInterval(timer);
  }

  // offer lists the datasets that a job file can name.
  async offer() {
    const found = await choice((name) => this.write(refer(this.text.value, name))).catch(() => []); // the file can be written without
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
    const { files, root, job } = this.source;
    if (files.size && this.text.value === this.suggested && this.splits.hidden) { // the job file is not for these files yet
      await this.suggest();
      return;
    }

    await this.work(async () => {
      const { id, notes } = await (files.size ? this.postWithFiles(check) : this.post(check, { data_root: root.value, data_of: job ?? '' }));
      this.submitted = id;
      this.mark([]);
      this.result.replaceChildren(h('p', { className: 'good' }, id ? 'Submitted: ' : 'Nothing is wrong with it.', id ? h('a', { href: `#/run/${encodeURIComponent(id)}` }, id) : ''), ...notes.map((n) => h('p', {}, n)));
    });
  }

  // work locks the form during a task, and shows its error.
  async work(task) {
    const focused = document.activeElement;
    this.inputs.disabled = true;
    try {
      await task();
    } catch (error) {
      const found = problems(error.message);
      this.mark(found);
      this.result.replaceChildren(...found.map((p) => h('button', { type: 'button', className: 'problem', onclick: () => this.go(p) }, h('b', {}, `line ${p.line}`), p.text)));
      const rest = found.length ? remarks(error.message) : error.message;
      if (rest) this.result.append(h('pre', { className: 'error' }, rest));
    } finally {
      this.inputs.disabled = false;
      focused?.focus();
    }
  }

  // post checks or submits the job file. data has the fields that say where its files are.
  async post(check, data, request = newRequest()) {
    const text = h('span', {}, check ? 'Checking the file and its data…' : 'Submitting…');
    const stopped = check ? 'Stopped.' : 'Stopped. If the job was queued just before, it is listed under Cluster.';
    const stop = this.follow(request, text);
    try {
      return await this.wait(text, stopped, 'api/jobs', { file: this.text.value, request_id: request, check, all_machines: this.allMachines.checked, ...data });
    } catch (error) {
      if (!check && (error.stopped || (error.status && !error.missing))) withdraw(request);
      throw error;
    } finally {
      stop();
    }
  }

  // wait shows an element during a request, and a button that ends it with the message stopped.
  async wait(text, stopped, path, body) {
    const running = new AbortController();
    this.result.replaceChildren(h('div', { className: 'progress buttons' }, stopButton(running), text));
    try {
      return await askPatiently(path, body, running.signal);
    } catch (error) {
      throw running.signal.aborted ? Object.assign(new Error(stopped), { stopped: true }) : error;
    }
  }

  // postWithFiles first lists no files, so that a mistake in the job file, a quota or a role costs no upload.
  postWithFiles(check) {
    let files = null;
    const request = newRequest();
    const send = (paths) => {
      files ??= this.source.filesFor(paths);
      return this.upload(files, this.text.value, check ? undefined : request);
    };
    return this.withFiles({ upload: [] }, send, (listing) => this.post(check, listing, request));
  }

  // withFiles makes a request with a listing. While the cluster lacks files, it repeats it with the listing that send returns.
  async withFiles(first, send, request) {
    for (let uploads = 0, listing = first; ; uploads++) {
      try {
        return await request(listing);
      } catch (error) {
        if (!error.missing || uploads === maxUploads) throw error;
        listing = await send(error.missing);
      }
    }
  }

  // upload sends the files of a job file with a progress bar, and returns their listing.
  async upload(files, job, request) {
    let progress = { doing: 'reading' };
    let announcing = null;
    let refusal = null;
    const left = countdown();
    const running = new AbortController();
    const bar = h('progress', { 'aria-label': 'Upload' });
    const text = h('span', { 'aria-live': 'off' });
    const show = (doing, done, total) => {
      bar.value = total ? done / total : 1;
      text.textContent = `${doing}: ${bytes(done)} of ${bytes(total)}${left(doing, done, total)}`;
      progress = { doing: doing.toLowerCase(), done: Math.round(done), total };
      announce(); // the timers of a hidden page may sleep for a minute
    };
    let announced = Date.now();
    const announce = () => {
      if (!request || Date.now() - announced < 1000) return;
      announced = Date.now();
      announcing = ask(`api/submissions/${request}`, { file: job, ...progress }).catch((error) => {
        if (error.status !== 409) return; // otherwise only the listing suffers
        refusal = error;
        running.abort();
      });
    };
    const timer = setInterval(announce, 250);
    this.result.replaceChildren(h('div', { className: 'progress buttons' }, bar, stopButton(running), text));
    window.addEventListener('beforeunload', (e) => e.preventDefault(), { signal: running.signal });

    try {
      return await upload(files, job, show, running.signal, request);
    } catch (error) {
      clearInterval(timer);
      await announcing;
      if (request) withdraw(request);
      if (refusal) throw refusal;
      throw running.signal.aborted ? new Error('The upload was stopped. Submit again to continue it.') : error;
    } finally {
      clearInterval(timer);
      running.abort();
      await announcing; // so that it cannot overtake the submission
    }
  }

  // go puts the cursor where a problem is.
  go({ line, column }) {
    const before = this.text.value.split('\n').slice(0, line - 1).join('\n').length + (line > 1 ? 1 : 0);
    this.text.focus();
    this.text.setSelectionRange(before + column - 1, before + column - 1);
  }
}
