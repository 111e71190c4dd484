// What the server knows: the list of all runs, and the curves of those that are shown.
import { begun, h } from './dom.js';

const live = 1000; // milliseconds between two looks while a run goes on
const idle = 4000;
const first = 100; // runs that are shown at once, before the others arrive

export class NoAnswer extends Error {
  message = 'lockstep does not answer.';
  unavailable = true; // the request may be repeated, as if the server had answered that the cluster is unavailable
}

const lost = () => { throw new NoAnswer(); };

// ask sends a request and returns the answer, or throws an error with the server's words.
export async function ask(path, body, signal) {
  const options = body === undefined ? {} : { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) };
  const answer = await fetch(path, { ...options, signal }).catch(lost);
  return valueOf(answer.status, await answer.text().catch(lost));
}

// askPatiently is ask for an answer that may take long. The server keeps proxies from giving up: see keepalive.go.
export async function askPatiently(path, body, signal) {
  const value = await ask(`${path}?keep_alive`, body, signal);
  if (value.error) throw Object.assign(new Error(value.error), value, { status: 422 });
  return value;
}

// download saves the file of a link. It first tries the request, because browsers do not show why a server has refused a download.
export async function download(link) {
  const answer = await fetch(link.href).catch(lost);
  if (!answer.ok) valueOf(answer.status, await answer.text());
  await answer.body.cancel();
  h('a', { href: link.href, download: link.download }).click();
}

// valueOf returns the value of a response. For a refusal, in JSON or plain text, it throws an error with its status and fields.
export function valueOf(status, text) {
  if (status === 200) return JSON.parse(text);
  if (status === 401) location.reload(); // shows the sign-in form
  const refusal = text.startsWith('{') ? JSON.parse(text) : { error: text.startsWith('<') ? `A proxy answers with HTTP status ${status}.` : text.trim() };
  throw Object.assign(new Error(refusal.error || `HTTP status ${status}`), refusal, { status });
}

const at = (id) => `api/runs/${encodeURIComponent(id)}`;

// Runs is the list of all runs, newest first. It tells its listeners when it changes.
export class Runs extends EventTarget {
  all = [];
  known = new Map();
  loaded = new Map(); // run id -> what detail returned, and for which state of the run
  since = '';
  connected = true;
  cluster = false; // whether the server trains jobs, or only shows runs

  // follow looks for changes for as long as the page is open.
  async follow() {
    for (;;) {
      if (!document.hidden) await this.look();
      const wait = this.all.some((r) => !r.ended_at) || !this.connected ? live : idle;
      await new Promise((done) => setTimeout(done, wait));
    }
  }

  async look() {
    try {
      const all = this.since ? null : ask('api/runs'); // takes longer, so it begins now
      all?.catch(() => {}); // the first request fails too
      const news = await ask(this.since ? `api/runs?since=${encodeURIComponent(this.since)}` : `api/runs?limit=${first}`);
      const back = !this.connected || this.cluster !== news.cluster;
      this.connected = true;
      this.cluster = news.cluster;
      this.take(news);
      if (news.runs.length || back) this.tell();
      if (news.total === this.all.length) return;
      this.take(await (all ?? ask('api/runs')), true); // the rest, or some were deleted
      this.tell();
    } catch (error) {
      if (this.connected) {
        this.connected = false;
        this.tell();
      }
    }
  }

  tell() { this.dispatchEvent(new Event('change')); }

  take({ runs, at }, whole = false) {
    this.since = at;
    if (whole) this.known.clear();
    for (const r of runs) this.known.set(r.id, r);
    if (runs.length || whole) this.all = [...this.known.values()].sort((a, b) => (begun(a) < begun(b) ? 1 : begun(a) > begun(b) ? -1 : 0));
  }

  // detail returns a run with its epochs, events, job file and steps, as new as the list.
  detail(id) {
    const row = this.known.get(id);
    const updated = row && `${row.updated_at} ${row.state} ${JSON.stringify(row.trial)}`; // these two change without the time
    const old = this.loaded.get(id);
    if (old && old.updated === updated) return old.found;
    const found = this.load(id, updated, old?.found);
    this.loaded.set(id, { updated, found });
    found.catch(() => { if (this.loaded.get(id)?.found === found) this.loaded.delete(id); });
    return found;
  }

  // load asks for a run. Of its steps, it only asks for those after the ones that were loaded before.
  async load(id, updated, before) {
    const old = await before?.catch(() => undefined) ?? { steps: [], values: {} };
    const [about, curves] = await Promise.all([ask(at(id)), ask(`${at(id)}/steps?after=${old.steps.at(-1) ?? 0}`)]);
    const values = {};
    for (const name of new Set([...Object.keys(old.values), ...Object.keys(curves.values)])) {
      values[name] = [...(old.values[name] ?? []), ...(curves.values[name] ?? [])];
    }
    return { ...about, id, updated, steps: [...old.steps, ...curves.steps], values };
  }
}
