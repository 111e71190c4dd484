version: "0.9"
name: normal-photos
data: {format: images, train: photos, crop_pct: 0.875, crop_rounding: down, grey: false, interpolation: bicubic, mean: 0.5, scale: unit, size: 32, std: 0.5, stretch: false}
model:
  - {pretrained: {model: resnet, mode: frozen, output: head, sha256: ca9b9a03f03eebac7a94630fc33975d3fc177682f045cd8ab44c6ca27b436a97, config: "{\"architectures\":[\"ResNetForImageClassification\"],\"depths\":[2,1],\"downsample_in_bottleneck\":false,\"downsample_in_first_stage\":false,\"dtype\":\"float32\",\"embedding_size\":4,\"hidden_act\":\"relu\",\"hidden_sizes\":[8,12],\"layer_type\":\"bottleneck\",\"model_type\":\"resnet\",\"num_channels\":3,\"out_features\":[\"stage2\"],\"out_indices\":[2],\"stage_names\":[\"stem\",\"stage1\",\"stage2\"],\"transformers_version\":\"5.27.1\"}"}}
loss: cross_entropy
metrics:
  - accuracy
optimizer: {adamw: {clip_norm: 1.0, lr: 0.005}}
groups:
  - {decay_factor: 0.0, match: "classifier\\.1\\.bias"}
schedule: cosine
epochs: 2
global_batch: 12
lanes: 3
calibrate: true
precision: float32
shuffle: lane
