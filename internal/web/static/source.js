// Where the files of a job come from: this machine, an earlier job, or a folder on the cluster.
import { bytes, count, h } from './dom.js';
import { sizeOf } from './upload.js';

const maxShown = 8; // chosen files and folders; more are only counted

const topOf = (path) => path.split('/')[0];

export class Source {
  files = new Map(); // of this machine, by their paths for the job
  job = null; // whose data is used again

  // chosen is called when the files have changed.
  constructor(chosen) {
    this.chosen = chosen;
    this.root = h('input', { value: localStorage.getItem('root') ?? '', placeholder: 'if its operator allows that', onchange: () => localStorage.setItem('root', this.root.value) });
    this.current = h('span', { className: 'grow source' });
    const picker = (text, props) => h('label', { className: 'button' }, text, h('input', { type: 'file', className: 'hidden', ...props, onchange: (e) => this.add(e.target) }));
    this.element = h('div', { className: 'controls' }, h('span', { className: 'dim' }, 'Data'),
      picker('Choose files…', { name: 'files', multiple: true }), picker('Choose a folder…', { name: 'folder', webkitdirectory: true }), this.current);
    this.show();
  }

  // use forgets the chosen files, and uses those of a job unless that is null.
  use(job) {
    this.job = job;
    this.files = new Map();
    this.show();
    this.chosen();
  }

  // add takes the files of an input, except hidden ones within a folder. They replace a file or folder of the same name.
  add(input) {
    const added = [...input.files].map((f) => [f.webkitRelativePath || f.name, f]).filter(([path]) => !path.includes('/.'));
    const replaced = new Set(added.map(([path]) => topOf(path)));
    const kept = [...this.files].filter(([path]) => !replaced.has(topOf(path)));
    input.value = ''; // so that the same file can be chosen again

    this.job = null;
    this.files = new Map([...kept, ...added]);
    this.show();
    this.chosen();
  }

  // names returns those of the chosen files and folders.
  names() { return [...new Set([...this.files.keys()].map(topOf))]; }

  show() {
    const forget = (text) => h('button', { type: 'button', onclick: () => this.use(null) }, text);
    if (this.job) {
      this.current.replaceChildren('Uses the data of ', h('a', { href: `#/run/${encodeURIComponent(this.job)}` }, this.job), ' ', forget('Use a folder instead'));
    } else if (this.files.size) {
      const names = this.names();
      const shown = names.slice(0, maxShown).join(', ') + (names.length > maxShown ? ', …' : '');
      const number = this.files.size > 1 ? `${count(this.files.size)} files, ` : '';
      this.current.replaceChildren(`${shown} (${number}${bytes(sizeOf(this.files.values()))}) `, forget('Clear'));
    } else {
      this.current.replaceChildren(h('label', {}, 'or a folder on the cluster', this.root));
    }
  }

  // filesFor returns the files to upload for a job that names these paths. If only a folder was chosen, the paths may start within it.
  filesFor(paths) {
    const remote = paths.find((path) => path.includes('://'));
    if (remote) throw new Error(`The web UI cannot fetch ${remote}: download it and choose it here, or use \`lockstep submit\`.`);

    const [folder, ...others] = this.names();
    if (others.length || this.files.has(folder) || paths.some((path) => topOf(path.replace(/^\.\//, '')) === folder)) return this.files;
    return new Map([...this.files].map(([path, file]) => [path.slice(folder.length + 1), file]));
  }
}
