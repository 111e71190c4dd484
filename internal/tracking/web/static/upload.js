// Uploads files of this machine, as far as the cluster lacks them. upload.go is the other side.
import { ask, noAnswer, valueOf } from './data.js';
import { sha256 } from './sha256.js';

const batchBytes = 32 << 20; // of one request
const batchFiles = 500;
const readers = 4; // files that are hashed at a time
const maxFailures = 5; // in a row, with no progress between them
const pause = 1000; // milliseconds after a failure
const idle = 120_000; // milliseconds that a request may stand still
const minDiskSpeed = 20_000; // bytes per millisecond at which a coordinator verifies files

const digests = new WeakMap(); // File -> its hash

export const sizeOf = (files) => [...files].reduce((sum, f) => sum + f.size, 0);

// upload sends files, a Map by path, and returns their list for a job. It calls show with what it is
// doing, the bytes done, and their total. The AbortSignal stops it.
export async function upload(files, show, signal) {
  await hashAll(files, show, signal);
  await sendAll(new Map([...files.values()].map((f) => [digests.get(f), f])), show, signal);
  return [...files].map(([path, f]) => ({ path, sha256: digests.get(f), size: f.size }));
}

async function hashAll(files, show, signal) {
  const total = sizeOf(files.values());
  let done = 0;
  const read = (bytes) => {
    signal.throwIfAborted();
    done += bytes;
    show('Reading', done, total);
  };

  const queue = files.entries();
  await Promise.all(Array.from({ length: readers }, async () => {
    for (const [path, file] of queue) {
      try {
        await hash(file, read);
      } catch (cause) {
        throw new Error(`${path} cannot be read, or has changed since you chose it: choose it again.`, { cause });
      }
    }
  }));
}

async function hash(file, read) {
  if (digests.has(file)) {
    await file.slice(0, 1).arrayBuffer(); // fails if the file has changed
    read(file.size);
  } else {
    digests.set(file, await sha256(file, read));
  }
}

// sendAll sends files, a Map by hash. After a failure it continues with what is missing then.
async function sendAll(files, show, signal) {
  const total = sizeOf(files.values());
  const listed = [...files].map(([hash, f]) => ({ sha256: hash, size: f.size }));
  const patience = idle + total / minDiskSpeed;
  let furthest = 0;

  for (let failures = 1; ; failures++) {
    let missing = null;
    try {
      missing = Object.entries(await ask('api/files/missing', listed, AbortSignal.any([signal, AbortSignal.timeout(patience)])));
      let done = missing.reduce((sum, [hash, have]) => sum - files.get(hash).size + have, total);
      if (done > furthest) {
        furthest = done;
        failures = 1;
      }

      for (const { form, size } of batches(files, missing)) {
        show('Uploading', done, total);
        await post(form, (fraction) => show('Uploading', done + fraction * size, total), patience, signal);
        done += size;
      }
      return;
    } catch (error) {
      const refused = !missing && error.status < 500; // for lack of room or rights
      if (refused || signal.aborted) throw error;
      if (failures === maxFailures) throw new Error(`${error.message}\nSubmit again to continue the upload.`, { cause: error });
      await new Promise((resolve) => setTimeout(resolve, pause));
    }
  }
}

// batches yields the missing bytes as forms. These only refer to the files, which the browser reads while it sends.
function* batches(files, missing) {
  const empty = () => ({ form: new FormData(), size: 0, fields: 0 });
  let batch = empty();
  for (const [hash, have] of missing) {
    const file = files.get(hash);
    let from = have;
    do {
      const to = Math.min(file.size, from + batchBytes - batch.size);
      batch.form.append(`${hash}:${file.size}:${from}:${to}`, file.slice(from, to));
      batch.size += to - from;
      batch.fields++;
      from = to;

      if (batch.size === batchBytes || batch.fields === batchFiles) {
        yield batch;
        batch = empty();
      }
    } while (from < file.size);
  }
  if (batch.fields) yield batch;
}

// post sends a form, and gives up after patience milliseconds without progress. fetch would report no progress.
async function post(form, sent, patience, signal) {
  signal.throwIfAborted();
  const request = new XMLHttpRequest();
  const abort = () => request.abort();
  let deadline = setTimeout(abort, patience);
  signal.addEventListener('abort', abort);
  request.upload.onprogress = (e) => {
    clearTimeout(deadline);
    deadline = setTimeout(abort, patience);
    if (e.total) sent(e.loaded / e.total);
  };

  request.open('POST', 'api/files');
  request.send(form);
  await new Promise((resolve) => { request.onloadend = resolve; });
  clearTimeout(deadline);
  signal.removeEventListener('abort', abort);

  if (!request.status) throw new Error(noAnswer);
  valueOf(request.status, request.responseText);
}
