// The buttons of a run's page: those for a job of a cluster, or one that deletes a local run.
import { ask, download } from './data.js';
import { ended, h } from './dom.js';
import { edit } from './submit.js';

const recordedAfter = 3000; // milliseconds after which a coordinator has recorded what an order did to a job

// resumable reports whether to offer Resume. A job that waits for its client would gain nothing, or lose its callback.
const resumable = (s) => ['cancelled', 'failed', 'waiting'].includes(s.state) && !s.waits_for_client;

// hasUnfinishedModel reports whether to offer the model of a job's last checkpoint.
const hasUnfinishedModel = ({ summary, run }) => summary.state !== 'succeeded' && run.job.checkpoints?.length > 0;

// steeringKey returns a text that changes when a run needs other buttons.
export const steeringKey = (found, runs) => `${found.summary.state} ${resumable(found.summary)} ${runs.cluster} ${found.steps.length > 0} ${hasUnfinishedModel(found)}`;

// steering returns the buttons for a run.
export function steering(found, runs) {
  const { id, summary: s, file, steps } = found;
  const { cluster } = runs;
  const job = `api/jobs/${encodeURIComponent(id)}`;
  const run = `api/runs/${encodeURIComponent(id)}`;
  const told = h('span', { role: 'status', className: 'error' });

  // act returns a listener that disables its button during a task, and shows the task's error.
  const act = (task) => async (e) => {
    e.preventDefault();
    e.target.disabled = true;
    told.textContent = '';
    await task(e.target).catch((error) => { told.textContent = error.message; });
    e.target.disabled = false;
  };
  const button = (text, onclick) => h('button', { type: 'button', onclick }, text);
  const model = (text, href, name) => h('a', { className: 'button', href, download: name, onclick: act(download) }, text);

  // If the order changes the job's state, other buttons replace these. Otherwise the user learns why it did not.
  const steer = (order) => act(async () => {
    await ask(`${job}/${order}`, {});
    await new Promise((resolve) => setTimeout(resolve, recordedAfter));
    await runs.look();
    const { state, reason } = runs.known.get(id) ?? s;
    if (state === s.state) told.textContent = `The cluster accepted the request, but the job's state is still "${state}"${reason ? `: ${reason}` : '.'}`;
  });
  const remove = act(async () => {
    if (!confirm(`Delete ${id} with its copy of the model? The file that --out named stays.`)) return;
    await ask(`${run}/delete`, {});
    runs.look();
    location.hash = '#/';
  });

  const ofJob = cluster ? [
    !ended(s) && button('Cancel', steer('cancel')),
    resumable(s) && button('Resume', steer('resume')),
    s.state === 'succeeded' && model('Download the model', `${job}/model`, `${id}.safetensors`),
    hasUnfinishedModel(found) && model('Download the unfinished model', `${job}/model?unfinished`, `${id}-unfinished.safetensors`),
  ].filter(Boolean) : [];
  if (cluster && ended(s)) { // a run outlasts its job
    ask(job).then(({ deleted }) => {
      if (!deleted) return;
      for (const element of ofJob) element.remove();
      told.textContent = 'The cluster has deleted this job and its model.';
    }, () => {}); // then a click reports the cause
  }

  return [h('div', { className: 'buttons' }, ofJob,
    steps.length ? h('a', { className: 'button', href: `${run}/steps.csv`, download: `${id}.csv` }, 'Steps as CSV') : null,
    cluster ? button('Edit and submit again', () => edit(file, id)) : null,
    !cluster && ended(s) ? button('Delete', remove) : null, told)];
}
