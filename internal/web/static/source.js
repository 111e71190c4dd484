// Where the files of a job come from: this machine, an earlier job, or a folder on the cluster.
import { bytes, count, h } from './dom.js';
import { topOf } from './draft.js';

const maxShown = 8; // chosen files and folders; more are only counted

// Source is the part of the Submit page that shows and changes the data of a draft.
export class Source {
  // changed is called when the user has chosen other data.
  constructor(draft, changed) {
    this.draft = draft;
    this.changed = changed;
    const root = h('input', { value: draft.root, placeholder: 'if its operator allows that', oninput: () => {
      localStorage.setItem('root', root.value);
      draft.change({ root: root.value });
      changed();
    } });
    this.root = h('label', {}, 'or a folder on the cluster', root);
    this.current = h('span', { className: 'grow source' });

    const picker = (text, props) => h('label', { className: 'button' }, text, h('input', { type: 'file', className: 'hidden', ...props, onchange: (e) => this.take(e.target) }));
    this.more = picker('Add files…', { name: 'more', multiple: true });
    this.element = h('div', { className: 'controls' }, h('span', { className: 'dim' }, 'Data'),
      picker('Choose files…', { name: 'files', multiple: true }), picker('Choose a folder…', { name: 'folder', webkitdirectory: true }), this.more, this.current);
  }

  // take takes the files of an input, except hidden ones within a folder. Only "Add files" keeps the files that were chosen before.
  take(input) {
    const chosen = [...input.files].map((f) => [f.webkitRelativePath || f.name, f]).filter(([path]) => !path.includes('/.'));
    input.value = ''; // so that the same file can be chosen again

    if (chosen.length) this.draft.choose(new Map([...(input.name === 'more' ? this.draft.data.files : []), ...chosen]));
    else this.draft.outcome = { error: 'That folder has no files, apart from hidden ones, whose names begin with a dot. Choose another folder.' };
    this.changed();
  }

  draw() {
    const { data } = this.draft;
    if (data === this.shown) return;
    this.shown = data;
    this.more.hidden = !data.files;

    const forget = (text) => h('button', { type: 'button', onclick: () => { this.draft.clear(); this.changed(); } }, text);
    if (data.job) {
      this.current.replaceChildren('Uses the data of ', h('a', { href: `#/run/${encodeURIComponent(data.job)}` }, data.job), ' ', forget('Use a folder instead'));
    } else if (data.names) {
      const shown = data.names.slice(0, maxShown).join(', ') + (data.names.length > maxShown ? ', …' : '');
      this.current.replaceChildren(`${shown} (${data.count > 1 ? `${count(data.count)} files, ` : ''}${bytes(data.size)}) `, forget('Clear'));
    } else {
      this.current.replaceChildren(this.root);
    }
  }
}

// filesFor returns those files of a draft's data that a job with these paths needs. If only a folder was chosen, the paths may start within it.
export function filesFor({ files, names }, paths) {
  const remote = paths?.find((path) => path.includes('://'));
  if (remote) throw new Error(`The web UI cannot fetch ${remote}: download it and choose it here, or use \`lockstep submit\`.`);
  if (!files) throw new Error('The cluster does not have these files, and the browser may not read them after a reload. Choose them again.');

  const [folder, ...others] = names;
  if (!paths || others.length || files.has(folder) || paths.some((path) => topOf(path.replace(/^\.\//, '')) === folder)) return files;
  return new Map([...files].map(([path, file]) => [path.slice(folder.length + 1), file]));
}
