version: "0.12"
name: timm-mobilenetv3
data: {format: images, train: photos, test: {fraction: 0.25}, crop_pct: 1.0, crop_rounding: even, grey: false, interpolation: bicubic, mean: [0.485, 0.456, 0.406], scale: unit, size: 40, splitter: 3, std: [0.229, 0.224, 0.225], stretch: true}
model:
  - {pretrained: {model: timm-mobilenetv3, mode: full, output: head, sha256: 4707d961a685d1f19a7a55496389f580e6c5b0b001844d2be49c511e952e571b, config: "{\"architecture\":\"mobilenetv3_small_050\",\"model_args\":{},\"num_classes\":0,\"pretrained_cfg\":{\"input_size\":[3,40,40]}}"}}
loss: cross_entropy
metrics:
  - accuracy
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0003}}
groups:
  - {decay_factor: 0.0, lr_factor: 0.0, match: ["blocks\\.\\d+\\.\\d+\\.bn1\\.bias", "blocks\\.\\d+\\.\\d+\\.bn1\\.weight", "blocks\\.\\d+\\.\\d+\\.bn2\\.bias", "blocks\\.\\d+\\.\\d+\\.bn2\\.weight", "blocks\\.\\d+\\.\\d+\\.bn3\\.bias", "blocks\\.\\d+\\.\\d+\\.bn3\\.weight", "bn1\\.bias", "bn1\\.weight"]}
  - {lr_factor: 17.0, match: "classifier\\.weight"}
  - {decay_factor: 0.0, lr_factor: 17.0, match: "classifier\\.bias"}
  - {decay_factor: 0.0, match: ".*\\.bias"}
schedule: cosine
epochs: 2
global_batch: 12
lanes: 3
calibrate: true
precision: float32
