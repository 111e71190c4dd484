name: auto-images
data: {format: images, train: photos, size: 16, test: {fraction: 0.2, stratify: true}}
model:
  - {conv2d: {bias: false, filters: 32, name: features_conv1, same: true}}
  - batch_norm
  - relu
  - max_pool
  - {conv2d: {bias: false, filters: 64, name: features_conv2, same: true}}
  - batch_norm
  - relu
  - max_pool
  - {conv2d: {bias: false, filters: 128, name: features_conv3, same: true}}
  - batch_norm
  - relu
  - {global_avg_pool: {name: features}}
  - {dropout: 0.1}
  - dense
epochs: 2
global_batch: 12
lanes: 3
augment:
  - {crop: 2}
loss: cross_entropy
metrics:
  - accuracy
optimizer: {muon: {beta1: 0.8, beta2: 0.95, lr: 0.012, momentum: 0.8, weight_decay: 0.05}}
schedule: {cosine: {hold: 0.6, max_warmup: 0.2, warmup: 0}}
checkpoint: {every: 500}
