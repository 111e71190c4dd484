name: timm-resnext
data: {format: images, train: photos, size: 32, test: {fraction: 0.25}, crop_pct: 0.95, grey: false, interpolation: bicubic, mean: [0.485, 0.456, 0.406], std: [0.229, 0.224, 0.225], stretch: false}
model:
  - {pretrained: {model: timm-resnext, output: head, mode: frozen, sha256: 79fa2bf9cfe3102bf76e9907b202602d235bd804994440c2391243a3da711ca2, config: "{\"architecture\":\"resnext50_32x4d\",\"global_pool\":\"avg\",\"model_args\":{\"base_width\":64,\"cardinality\":2,\"channels\":[2,2,4,4],\"global_pool\":\"avg\",\"in_chans\":3,\"layers\":[1,1,1,2],\"num_classes\":3},\"num_classes\":3,\"num_features\":16,\"pretrained_cfg\":{\"classifier\":\"fc\",\"crop_mode\":\"center\",\"crop_pct\":0.95,\"custom_load\":false,\"first_conv\":\"conv1\",\"fixed_input_size\":false,\"input_size\":[3,40,40],\"interpolation\":\"bicubic\",\"license\":\"apache-2.0\",\"mean\":[0.485,0.456,0.406],\"num_classes\":3,\"origin_url\":\"https://github.com/huggingface/pytorch-image-models\",\"paper_ids\":\"arXiv:2110.00476\",\"pool_size\":[7,7],\"std\":[0.229,0.224,0.225],\"tag\":\"a1h_in1k\",\"test_crop_pct\":1,\"test_input_size\":[3,40,40]}}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - accuracy
optimizer: {adamw: {clip_norm: 1.0, lr: 0.005}}
schedule: {cosine: {warmup: 0}}
groups:
  - {decay_factor: 0.0, lr_factor: 1.0, match: ["fc\\.bias"]}
shuffle: lane
calibrate: true
