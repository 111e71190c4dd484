# Workers exchange 4 bits here after their rounds of local steps, and verify a part of them.
name: int4
seed: 5
data:
  format: idx
  train: {images: ../../../../examples/digits/data/train-images-idx3-ubyte.gz, labels: ../../../../examples/digits/data/train-labels-idx1-ubyte.gz}
  test: {images: ../../../../examples/digits/data/t10k-images-idx3-ubyte.gz, labels: ../../../../examples/digits/data/t10k-labels-idx1-ubyte.gz}
model:
  - flatten
  - dense: 64
  - relu
  - dense: 10
loss: cross_entropy
optimizer: {adam: {lr: 0.002}}
local_steps: {steps: 8, optimizer_state: restart}
gradients: int4
steps: 300
global_batch: 64
lanes: 8
metrics: [accuracy]
workers: {verify: 0.2}
