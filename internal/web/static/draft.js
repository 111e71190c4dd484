// The draft of a job, which is the whole state of the Submit page. It lasts as long as the browser's tab, also through a reload.
//
// A draft has one request id, so the cluster queues it only once, however often it is sent. The id is renewed when the
// draft changes, and when the cluster has said whether the request became a job.
import { dataSection, namesDataset, refer } from './datasets.js';
import { sizeOf } from './upload.js';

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

export const newRequest = () => `page-${crypto.getRandomValues(new Uint32Array(4)).join('-')}`;

export const topOf = (path) => path.split('/')[0];

export class Draft {
  text = example; // the job file
  author = 'page'; // of the text: 'page' for the example or a proposal, 'job' for the file of an earlier job, or 'user'
  // data says where the job's files are: {} for the folder root on the cluster, { job } for the data of an earlier job, or
  // { files, names, count, size } for files of this machine. Their upload adds listing. A reload loses only files.
  data = {};
  root = localStorage.getItem('root') ?? '';
  target = ''; // the column that the user has chosen to predict
  proposal = null; // the cluster's description of the chosen files, with a job file for them
  allMachines = false;
  earlier = null; // { text, data } of the last job that the user wrote and that was then replaced
  outcome = null; // of the last action: { id, notes } or { error }
  request = newRequest();
  unanswered = null; // the body of the request, from when it is sent until the cluster has answered it

  static load() {
    return Object.assign(new Draft(), JSON.parse(sessionStorage.getItem('draft')));
  }

  save() {
    // The listing of very many files may exceed the browser's quota. The user then chooses them again after a reload.
    for (const omitted of [['files'], ['files', 'listing', 'unanswered']]) {
      try {
        sessionStorage.setItem('draft', JSON.stringify(this, (key, value) => (omitted.includes(key) ? undefined : value)));
        return;
      } catch {
        sessionStorage.removeItem('draft');
      }
    }
  }

  // change sets fields that make this another job, and so another request.
  change(fields) {
    Object.assign(this, { request: newRequest(), unanswered: null, outcome: null }, fields);
  }

  // type takes the text of the editor. An error stays in view while the user corrects it.
  type(text) {
    const author = text === this.proposal?.job_yaml || !text.trim() ? 'page' : 'user';
    this.change({ text, author, outcome: this.outcome?.error ? this.outcome : null });
  }

  // replace puts another job file in the editor. A text of the user is kept for restore, with the data if those are replaced too.
  replace(text, author, data) {
    if (this.author === 'user' && text !== this.text) this.earlier = { text: this.text, data: data && this.data };
    this.change({ text, author, ...(data && { data, proposal: null }) });
  }

  restore() {
    const { text, data } = this.earlier;
    this.earlier = null;
    this.replace(text, 'user', data);
  }

  // choose makes files, a Map by path, the job's only data. A job file that is about other data gives way to a proposal.
  choose(files) {
    const names = [...new Set([...files.keys()].map(topOf))];
    const again = String(names) === String(this.data.names) && !namesDataset(this.text);
    const before = this.data;
    this.change({ data: { files, names, count: files.size, size: sizeOf(files.values()) }, proposal: null });
    if (this.author !== 'page') {
      if (again || this.mentionsFiles()) return;
      this.target = dataSection(this.text).match(/\btarget:\s*["']?([^[,}\n"'#]+)/)?.[1].trim() ?? this.target; // the user may have typed it
    }

    const written = this.author === 'user' && this.text;
    this.replace('', 'page');
    if (written && (before.names || before.job)) this.earlier.data = before; // the restored job must find its files
  }

  clear() { this.change({ data: {}, proposal: null }); }

  // useDataset makes the job read a named dataset. Chosen files stay only if the job needs them otherwise, for example as weights.
  useDataset(name) {
    this.change({ text: refer(this.text, name), author: 'user' });
    if (!this.mentionsFiles()) this.clear();
  }

  // mentionsFiles reports whether a path in the job file begins with a chosen file or folder, or with an entry of that folder.
  mentionsFiles() {
    const paths = [...this.data.files?.keys() ?? this.data.names ?? []];
    const text = (namesDataset(this.text) ? this.text.replace(dataSection(this.text), '') : this.text).replace(/\b(name|format|target):[^,}\n]*/g, '');
    // Words are separated by spaces, and the later parts of a path keep their slash, so that they match no name.
    const words = (s) => ` ${s.replace(/(\.\/|[\s"',/[\]{}])+/g, (gap) => (gap === '/' ? ' /' : ' '))} `;
    const all = words(text);
    return [...new Set(paths.flatMap((path) => path.split('/', 2)))].some((name) => all.includes(words(name)));
  }

  // proposed reports whether the editor holds the cluster's proposal, unchanged.
  get proposed() { return this.text === this.proposal?.job_yaml; }

  // hasTarget reports whether the chosen table has the column that the user has chosen.
  get hasTarget() { return Boolean(this.proposal?.columns?.includes(this.target)); }

  // needsProposal reports whether the cluster has yet to write the job file for the chosen files and target.
  get needsProposal() {
    return Boolean(this.data.names) && this.author === 'page' && (!this.proposed || (this.hasTarget && this.proposal.target !== this.target));
  }
}
