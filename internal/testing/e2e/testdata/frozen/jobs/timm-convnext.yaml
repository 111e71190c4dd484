version: "0.12"
name: timm-convnext
data: {format: images, train: photos, test: {fraction: 0.25}, crop_pct: 1.0, crop_rounding: even, grey: false, interpolation: bicubic, mean: [0.485, 0.456, 0.406], scale: unit, size: 40, splitter: 3, std: [0.229, 0.224, 0.225], stretch: true}
model:
  - {pretrained: {model: timm-convnext, mode: full, output: head, sha256: e53fa51fa7c2a6e4bab6bc6f8c6d4bf9b8ffbd6440d6d5dd6e858b421bfec0e0, config: "{\"architecture\":\"convnext_tiny\",\"model_args\":{\"depths\":[1,1,2,1],\"dims\":[4,6,6,8]},\"num_classes\":0,\"pretrained_cfg\":{\"input_size\":[3,40,40]}}"}}
loss: cross_entropy
metrics:
  - accuracy
optimizer: {adamw: {clip_norm: 1.0, lr: 5.0e-05}}
groups:
  - {lr_factor: 100.0, match: "head\\.fc\\.weight"}
  - {decay_factor: 0.0, lr_factor: 100.0, match: "head\\.fc\\.bias"}
  - {decay_factor: 0.0, match: [".*\\.bias", "head\\.norm\\.weight", "stages\\.\\d+\\.blocks\\.\\d+\\.gamma\\.weight", "stages\\.\\d+\\.blocks\\.\\d+\\.norm\\.weight", "stages\\.\\d+\\.downsample\\.\\d+\\.weight", "stem\\.\\d+\\.weight"]}
schedule: cosine
epochs: 2
global_batch: 12
lanes: 3
calibrate: true
precision: float32
