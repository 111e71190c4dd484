// Sends a draft to the cluster, to get a proposal for its files, to check it or to queue it, and shows the progress of that.
import { ask, askPatiently } from './data.js';
import { bytes, duration, h } from './dom.js';
import { newRequest } from './draft.js';
import { filesFor } from './source.js';
import { upload } from './upload.js';

const maxUploads = 3; // of one submission: the coordinator that took the files may be lost
const retryAfter = 1000; // milliseconds before a request without an answer is sent again
const withdrawWithin = 5000; // milliseconds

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

export class Submission {
  element = h('div', { className: 'progress buttons' });

  // changed is called when the draft has changed in the middle of an action.
  constructor(draft, changed) {
    this.draft = draft;
    this.changed = changed;
  }

  // propose uploads the chosen files, and has the cluster write a job file for them. The first proposal tells which
  // columns there are. Another one follows if the user has chosen a different target, also in the meantime.
  async propose() {
    const { draft } = this;
    const send = () => this.upload(filesFor(draft.data), '');
    const describe = (listing) => this.wait(h('span', {}, 'The cluster is reading the data…'), 'api/files/describe', { target: draft.hasTarget ? draft.target : '', ...listing });
    while (draft.needsProposal) {
      const proposal = await this.withFiles(draft.data.listing ?? await send(), send, describe);
      draft.change({ proposal, text: proposal.job_yaml });
    }
  }

  check() { return this.sendDraft(true, newRequest()); }

  // submit queues the job, and returns its id and notes. A request that got no answer is repeated exactly, because
  // the cluster refuses a known request id with other content.
  async submit() {
    const { draft } = this;
    const done = (outcome) => {
      draft.change({}); // the next click is meant as another job
      return outcome;
    };
    try {
      return done(await this.sendDraft(false, draft.request));
    } catch (error) {
      // The cluster answers with the id of the job if it was queued after all.
      const found = await ask(`api/submissions/${draft.request}/withdraw`, {}, AbortSignal.timeout(withdrawWithin)).catch(() => null);
      if (found?.id) return done({ id: found.id, notes: [] });
      if (found) done();
      else if (draft.unanswered) error.message += '\nThe job may have been queued. Click Submit to find it; that does not queue it twice.';
      throw error;
    }
  }

  // sendDraft first lists no files, so that a mistake in the job file, a quota or a role costs no upload.
  sendDraft(check, request) {
    const { draft } = this;
    const { files, names, listing, job } = draft.data;
    const post = (where) => this.post({ file: draft.text, request_id: request, check, all_machines: draft.allMachines, ...where });
    if (!names) return post({ data_root: draft.root, data_of: job ?? '' });

    let needed = null;
    const send = (paths) => {
      needed ??= filesFor(draft.data, paths);
      return this.upload(needed, draft.text, check ? undefined : request);
    };
    return this.withFiles((!check && draft.unanswered) || (!files && listing) || { upload: [] }, send, post);
  }

  async post(body) {
    if (!body.check) this.draft.unanswered = body;
    this.changed();
    const text = h('span', {}, body.check ? 'Checking the file and its data…' : 'Submitting…');
    const stop = this.follow(body.request_id, text);
    try {
      return await this.wait(text, 'api/jobs', body);
    } catch (error) {
      if (!body.check && error.status) this.draft.unanswered = null;
      throw error;
    } finally {
      stop();
    }
  }

  // follow shows the progress of a submission in an element, until the function that it returns is called.
  follow(request, text) {
    const left = countdown();
    const timer = setInterval(async () => {
      const p = await ask(`api/submissions/${request}`).catch(() => null); // post reports the errors that matter
      if (p?.doing) text.replaceChildren(`The cluster is ${p.doing}${p.done ? `: ${p.done.toLocaleString('en')}` : ''}${p.total ? ` of ${p.total.toLocaleString('en')}` : ''}${left(p.doing, p.done, p.total)}…`);
    }, 1000);
    return () => clearInterval(timer);
  }

  // wait shows an element during a request, and a button that stops it. It repeats the request until the cluster answers.
  async wait(text, path, body) {
    const running = new AbortController();
    this.element.replaceChildren(stopButton(running), text);
    while (!running.signal.aborted) {
      try {
        return await askPatiently(path, body, running.signal);
      } catch (error) {
        if (running.signal.aborted) break;
        if (!error.unavailable && !(error.status > 500)) throw error;
        text.replaceChildren(`Trying again: ${error.message}`);
        await new Promise((resolve) => setTimeout(resolve, retryAfter));
      }
    }
    throw new Error('Stopped.');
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

  // upload sends the files of a job file with a progress bar, and returns their listing. request is the id of their submission, if any.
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
    this.element.replaceChildren(bar, stopButton(running), text);
    window.addEventListener('beforeunload', (e) => e.preventDefault(), { signal: running.signal });

    try {
      this.draft.data.listing = await upload(files, job, show, running.signal, request);
      this.changed();
      return this.draft.data.listing;
    } catch (error) {
      if (refusal) throw refusal;
      throw running.signal.aborted ? new Error('The upload was stopped. Submit again to continue it.') : error;
    } finally {
      clearInterval(timer);
      running.abort();
      await announcing; // so that it cannot overtake the submission
    }
  }
}
