version: "0.9"
name: held-rate
data: {format: images, train: photos, test: {fraction: 0.2, stratify: true}, size: 16}
augment:
  - {crop: 2}
model:
  - {conv2d: {name: features_conv1, bias: false, filters: 32, same: true}}
  - batch_norm
  - relu
  - max_pool
  - {conv2d: {name: features_conv2, bias: false, filters: 64, same: true}}
  - batch_norm
  - relu
  - max_pool
  - {conv2d: {name: features_conv3, bias: false, filters: 128, same: true}}
  - batch_norm
  - relu
  - {global_avg_pool: {name: features}}
  - {dropout: 0.1}
  - dense
loss: cross_entropy
metrics:
  - accuracy
optimizer: {muon: {beta1: 0.8, beta2: 0.95, lr: 0.012, momentum: 0.8, weight_decay: 0.05}}
schedule: {cosine: {hold: 0.6, max_warmup: 0.2}}
epochs: 3
global_batch: 20
lanes: 4
checkpoint: {every: 500}
