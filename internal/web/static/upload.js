// Uploads files of this machine, as far as the cluster lacks them. upload.go is the other side.
import { countImages, isArchive } from './archives.js';
import { askPatiently, NoAnswer, valueOf } from './data.js';
import { sha256 } from './sha256.js';

const minRequest = 16 << 10; // bytes
const growAfter = 8; // requests that succeed in a row
const entryBytes = 400; // more than a request spends on naming a file
const batchFiles = 500;
const readers = 4; // files that are hashed at a time
const maxFailures = 5; // in a row, with no progress between them
const pause = 1000; // milliseconds after a failure
const idle = 120_000; // milliseconds that a request may stand still
const minDiskSpeed = 20_000; // bytes per millisecond at which a coordinator verifies files

const digests = new WeakMap(); // File -> its hash
const imageCounts = new WeakMap(); // File of an archive -> its images
let ceiling = 32 << 20; // bytes of a request; it shrinks behind a proxy that refuses so many
let maxRequest = ceiling; // it also shrinks after a lost connection, and then grows again
let successes = 0; // since it shrank

// tooLarge reports whether a proxy may have refused a request for its size. Some close the connection instead of answering.
const tooLarge = (error) => error.status === 413 || error instanceof NoAnswer;

export const sizeOf = (files) => [...files].reduce((sum, f) => sum + f.size, 0);

// upload sends files, a Map by path, unless the cluster lacks the room for them and for the job file's shards. It returns the
// fields that name them in a request. It calls show with what it is doing, the bytes done, and their total. The AbortSignal stops it.
// request is the id of the submission that the room is for, if there is one.
export async function upload(files, job, show, signal, request) {
  await hashAll(files, show, signal);
  const listing = await announce(files, job, show, signal, request);
  await sendAll(new Map([...files.values()].map((f) => [digests.get(f), f])), (done, total) => show('Uploading', done, total), signal);
  return listing;
}

// announce asks for room. A list that is too long for a request is sent as a file.
async function announce(files, job, show, signal, request) {
  const images = job ? await packedImages(files, show, signal) : 0;
  const checked = async (listing) => {
    await askPatiently('api/files/room', { file: job, request_id: request, packed_images: images, ...listing }, signal);
    return listing;
  };
  const entries = [...files].map(([path, f]) => ({ path, sha256: digests.get(f), size: f.size }));
  const list = new Blob([JSON.stringify(entries)]);
  try {
    if (list.size < maxRequest / 2) return await checked({ upload: entries });
  } catch (error) {
    if (!tooLarge(error) || signal.aborted) throw error;
  }

  const digest = await sha256(list, () => signal.throwIfAborted());
  await sendAll(new Map([[digest, list]]), (done, total) => show('Listing', done, total), signal);
  return checked({ upload_list: { sha256: digest, size: list.size } });
}

async function packedImages(files, show, signal) {
  const archives = [...files.values()].filter(isArchive);
  const total = sizeOf(archives);
  let [images, done] = [0, 0];
  for (const file of archives) {
    show('Counting images', done, total);
    if (!imageCounts.has(file)) imageCounts.set(file, await countImages(file, signal));
    images += imageCounts.get(file);
    done += file.size;
  }
  return images;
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
        throw new Error(`${path} cannot be read, or has changed since you chose it: choose the data again.`, { cause });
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
  let [first, before] = [0, 0]; // files and bytes that have arrived
  let [furthest, failures] = [0, 0];

  while (first < listed.length) {
    const some = listed.slice(first, first + Math.min(batchFiles, Math.floor(maxRequest / entryBytes)));
    let missing = null;
    let requestBytes = some.length * entryBytes;
    try {
      missing = Object.entries(await askPatiently('api/files/missing', some, AbortSignal.any([signal, AbortSignal.timeout(patience)])));
      let done = missing.reduce((sum, [hash, have]) => sum - files.get(hash).size + have, before + sizeOf(some));
      if (done > furthest) [furthest, failures] = [done, 0];

      for (const { form, size, fields } of batches(files, missing)) {
        requestBytes = size + fields * entryBytes;
        show(done, total);
        await post(form, (fraction) => show(done + fraction * size, total), patience, signal);
        done += size;
        if (++successes % growAfter === 0) maxRequest = Math.min(2 * maxRequest, ceiling);
      }
      [first, before] = [first + some.length, done];
    } catch (error) {
      if (signal.aborted) throw error;
      if (tooLarge(error) && (missing || error.status) && requestBytes > minRequest) {
        maxRequest = Math.max(Math.floor(requestBytes / 4), minRequest);
        successes = 0;
        if (error.status === 413) ceiling = maxRequest;
        continue;
      }
      if (error.status === 413) throw new Error('A proxy refuses even small requests. Raise its limit; in nginx that is client_max_body_size.', { cause: error });
      if (!missing && error.status < 500) throw error; // for lack of room or rights
      if (++failures === maxFailures) throw new Error(`${error.message}\nSubmit again to continue the upload.`, { cause: error });
      await new Promise((resolve) => setTimeout(resolve, pause));
    }
  }
}

// batches yields the missing bytes as forms. These only refer to the files, which the browser reads while it sends.
function* batches(files, missing) {
  const empty = () => ({ form: new FormData(), size: 0, fields: 0 });
  let batch = empty();
  const room = () => maxRequest - batch.size - (batch.fields + 1) * entryBytes;
  for (const [hash, have] of missing) {
    const file = files.get(hash);
    let from = have;
    do {
      const to = Math.min(file.size, from + room());
      batch.form.append(`${hash}:${file.size}:${from}:${to}`, file.slice(from, to));
      batch.size += to - from;
      batch.fields++;
      from = to;

      if (room() <= 0) {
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

  if (!request.status) throw new NoAnswer();
  valueOf(request.status, request.responseText);
}
