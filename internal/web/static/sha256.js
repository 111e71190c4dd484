// SHA-256 (FIPS 180-4) of files. That of browsers needs a whole file in memory, and HTTPS or localhost.

const maxNative = 32 << 20; // bytes of a file that the browser hashes
const sliceBytes = 2 << 20; // read at a time; a multiple of the block size, 64

const primes = [];
for (let n = 2; primes.length < 64; n++) if (primes.every((p) => n % p)) primes.push(n);
const fraction = (v) => (v % 1) * 2 ** 32;
const initial = Int32Array.from(primes.slice(0, 8), (p) => fraction(Math.sqrt(p)));
const constants = Int32Array.from(primes, (p) => fraction(Math.cbrt(p)));

const rotate = (v, n) => (v >>> n) | (v << (32 - n));
const hex = (numbers, digits) => Array.from(numbers, (v) => (v >>> 0).toString(16).padStart(digits, '0')).join('');

// sha256 returns the hex digest of a file. It calls read with the number of bytes of each part that it has read.
export async function sha256(file, read) {
  if (crypto.subtle && file.size <= maxNative) {
    const digest = await crypto.subtle.digest('SHA-256', await file.arrayBuffer());
    read(file.size);
    return hex(new Uint8Array(digest), 2);
  }

  const state = initial.slice();
  const schedule = new Int32Array(64);
  for (let from = 0; from <= file.size; from += sliceBytes) {
    const slice = await file.slice(from, from + sliceBytes).arrayBuffer();
    const blocks = slice.byteLength < sliceBytes ? padded(slice, file.size) : new DataView(slice);
    for (let at = 0; at < blocks.byteLength; at += 64) compress(state, schedule, blocks, at);
    read(slice.byteLength);
  }
  return hex(state, 8);
}

// padded returns the last slice of a file, followed by a one bit, zeros, and the file's length in bits.
function padded(slice, size) {
  const all = new Uint8Array(Math.ceil((slice.byteLength + 9) / 64) * 64);
  all.set(new Uint8Array(slice));
  all[slice.byteLength] = 0x80;

  const blocks = new DataView(all.buffer);
  blocks.setBigUint64(all.length - 8, BigInt(size) * 8n);
  return blocks;
}

// compress adds the block at an offset to the state. w is scratch space.
function compress(state, w, blocks, at) {
  for (let i = 0; i < 16; i++) w[i] = blocks.getInt32(at + 4 * i);
  for (let i = 16; i < 64; i++) {
    const x = w[i - 15];
    const y = w[i - 2];
    w[i] = w[i - 16] + (rotate(x, 7) ^ rotate(x, 18) ^ (x >>> 3)) + w[i - 7] + (rotate(y, 17) ^ rotate(y, 19) ^ (y >>> 10));
  }

  let { 0: a, 1: b, 2: c, 3: d, 4: e, 5: f, 6: g, 7: h } = state; // [a, b, …] would allocate an iterator
  for (let i = 0; i < 64; i++) {
    const t1 = (h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + ((e & f) ^ (~e & g)) + constants[i] + w[i]) | 0;
    const t2 = ((rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c))) | 0;
    h = g;
    g = f;
    f = e;
    e = (d + t1) | 0;
    d = c;
    c = b;
    b = a;
    a = (t1 + t2) | 0;
  }

  state[0] += a;
  state[1] += b;
  state[2] += c;
  state[3] += d;
  state[4] += e;
  state[5] += f;
  state[6] += g;
  state[7] += h;
}
