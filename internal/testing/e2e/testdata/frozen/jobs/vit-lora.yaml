name: vit-lora
data: {format: images, train: photos, test: {fraction: 0.25}, crop_pct: 1.0, grey: false, interpolation: bilinear, mean: [0.5, 0.5, 0.5], size: [24, 24], std: [0.5, 0.5, 0.5], stretch: true}
model:
  - {pretrained: {model: vit, mode: lora, rank: 2, output: head, alpha: 4.0, sha256: f1e1a2a3234e89410645784aef072c46284ab2db56b27657938c60c345a6933e, config: "{\"architectures\":[\"ViTForImageClassification\"],\"attention_probs_dropout_prob\":0,\"dtype\":\"float32\",\"encoder_stride\":16,\"hidden_act\":\"gelu\",\"hidden_dropout_prob\":0,\"hidden_size\":8,\"image_size\":24,\"initializer_range\":0.02,\"intermediate_size\":12,\"layer_norm_eps\":1e-12,\"model_type\":\"vit\",\"num_attention_heads\":2,\"num_channels\":3,\"num_hidden_layers\":2,\"patch_size\":8,\"pooler_act\":\"tanh\",\"pooler_output_size\":8,\"qkv_bias\":true,\"transformers_version\":\"5.27.1\"}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - accuracy
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0003}}
schedule: {cosine: {warmup: 0}}
groups:
  - {decay_factor: 1.0, lr_factor: 17.0, match: ["classifier\\.weight"]}
  - {decay_factor: 0.0, lr_factor: 17.0, match: ["classifier\\.bias"]}
shuffle: lane
calibrate: true
