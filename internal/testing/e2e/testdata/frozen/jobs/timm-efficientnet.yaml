version: "0.12"
name: timm-efficientnet
data: {format: images, train: photos, test: {fraction: 0.25}, crop_pct: 1.0, crop_rounding: even, grey: false, interpolation: bicubic, mean: [0.485, 0.456, 0.406], scale: unit, size: 40, splitter: 3, std: [0.229, 0.224, 0.225], stretch: true}
model:
  - {pretrained: {model: timm-efficientnet, mode: frozen, output: head, sha256: c043fb1e64fd77a391c87f362b3c48461b96b2eb1ebafaab43c5d853b3c4275d, config: "{\"architecture\":\"efficientnet_b0\",\"model_args\":{},\"num_classes\":0,\"pretrained_cfg\":{\"input_size\":[3,40,40]}}"}}
loss: cross_entropy
metrics:
  - accuracy
optimizer: {adamw: {clip_norm: 1.0, lr: 0.005}}
groups:
  - {decay_factor: 0.0, match: "classifier\\.bias"}
schedule: cosine
epochs: 2
global_batch: 12
lanes: 3
calibrate: true
precision: float32
shuffle: lane
