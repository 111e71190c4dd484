// Counts the images in tar archives, from which a coordinator estimates the size of their shards.
import { ARCHIVE, HIDDEN, IMAGE } from './kinds.js';

const block = 512; // bytes
const isImage = (name) => IMAGE.test(name) && !HIDDEN.test(name);

export const isArchive = (file) => ARCHIVE.test(file.name);

// countImages counts up to any damage, which the leader reports. It may miss names of more than 100 bytes.
export async function countImages(file, signal) {
  let count = 0;
  try {
    const stream = /gz$/i.test(file.name) ? file.stream().pipeThrough(new DecompressionStream('gzip')) : file.stream();
    for await (const name of names(stream.getReader())) {
      signal.throwIfAborted();
      if (isImage(name)) count++;
    }
  } catch {
    signal.throwIfAborted();
  }
  return count;
}

// names yields the names of the regular files.
async function* names(reader) {
  const header = new Uint8Array(block);
  const decoder = new TextDecoder();
  const field = (from, length) => decoder.decode(header.subarray(from, from + length)).split('\0', 1)[0];
  let filled = 0; // bytes of the header
  let at = 0; // of its next byte, from the start of the chunk

  for (let chunk; (chunk = (await reader.read()).value); at -= chunk.length) {
    while (at < chunk.length) {
      const piece = chunk.subarray(at, at + block - filled);
      header.set(piece, filled);
      at += piece.length;
      filled = (filled + piece.length) % block;
      if (filled) break;

      const size = parseInt(field(124, 12), 8);
      if (!(size >= 0)) return;
      if (['', '0'].includes(field(156, 1))) yield `${field(345, 155)}/${field(0, 100)}`;
      at += Math.ceil(size / block) * block;
    }
  }
}
