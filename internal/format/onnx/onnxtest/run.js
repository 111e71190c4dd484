// Runs every network of a list: node run.js DIRECTORY. cases.json there holds
// [{name, inputs: [{name, dims, float32 or int64}]}]; the outputs of NAME.onnx are
// written to NAME.out as little-endian float32. What fails goes to stderr.
const fs = require('fs');
const path = require('path');
const ort = require('onnxruntime-node');

async function run(dir, c) {
  // The reference is the graph as written: onnxruntime's own fusions are not all exact.
  const options = { logSeverityLevel: 3, graphOptimizationLevel: 'disabled', intraOpNumThreads: 1 };
  const session = await ort.InferenceSession.create(path.join(dir, c.name + '.onnx'), options);
  const feeds = {};
  for (const x of c.inputs) {
    feeds[x.name || session.inputNames[0]] = x.int64
      ? new ort.Tensor('int64', BigInt64Array.from(x.int64, BigInt), x.dims)
      : new ort.Tensor('float32', Float32Array.from(x.float32), x.dims);
  }
  const results = await session.run(feeds);
  const outputs = session.outputNames.map((name) => results[name].data);
  fs.writeFileSync(path.join(dir, c.name + '.out'), Buffer.concat(outputs.map((y) => Buffer.from(y.buffer, y.byteOffset, y.byteLength))));
  await session.release();
}

(async () => {
  const dir = process.argv[2];
  for (const c of JSON.parse(fs.readFileSync(path.join(dir, 'cases.json')))) {
    try {
      await run(dir, c);
    } catch (e) {
      console.error(c.name + ': ' + e.message);
      process.exitCode = 1;
    }
  }
})();
