# A small photo job, whose bytes `quality traffic` counts. The photos have their usual size, and the network is tiny.
name: traffic-photos
data: {format: images, train: train, test: {fraction: 0.2}, size: 224}
model:
  - avg_pool: {size: 8}
  - flatten
  - dense: 10
loss: cross_entropy
optimizer: sgd
global_batch: 32
lanes: 8
epochs: 3
