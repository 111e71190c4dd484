name: dinov2
data: {format: images, train: photos, test: {fraction: 0.25}, crop_pct: 0.8275862068965517, crop_rounding: down, grey: false, interpolation: bicubic, mean: [0.48145466, 0.4578275, 0.40821073], size: 24, std: [0.26862954, 0.26130258, 0.27577711], stretch: false}
model:
  - {pretrained: {model: dinov2, mode: full, output: head, sha256: 615ec9566f57608475ffe89534f24f69ee44fe148338c546ab4de5565e922d4e, config: "{\"apply_layernorm\":true,\"architectures\":[\"Dinov2ForImageClassification\"],\"attention_probs_dropout_prob\":0,\"drop_path_rate\":0,\"dtype\":\"float32\",\"hidden_act\":\"gelu\",\"hidden_dropout_prob\":0,\"hidden_size\":8,\"image_size\":40,\"initializer_range\":0.02,\"layer_norm_eps\":0.000001,\"layerscale_value\":1,\"mlp_ratio\":2,\"model_type\":\"dinov2\",\"num_attention_heads\":2,\"num_channels\":3,\"num_hidden_layers\":2,\"out_features\":[\"stage2\"],\"out_indices\":[2],\"patch_size\":8,\"qkv_bias\":true,\"reshape_hidden_states\":true,\"stage_names\":[\"stem\",\"stage1\",\"stage2\"],\"transformers_version\":\"5.27.1\",\"use_mask_token\":true,\"use_swiglu_ffn\":false}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - accuracy
optimizer: {adamw: {clip_norm: 1.0, lr: 1e-05}}
schedule: {cosine: {warmup: 0}}
groups:
  - {decay_factor: 1.0, lr_factor: 500.0, match: ["classifier\\.weight"]}
  - {decay_factor: 0.0, lr_factor: 500.0, match: ["classifier\\.bias"]}
  - {decay_factor: 0.0, lr_factor: 1.0, match: [".*\\.bias", "encoder\\.layer\\.\\d+\\.layer_scale1\\.lambda1\\.weight", "encoder\\.layer\\.\\d+\\.layer_scale2\\.lambda1\\.weight", "encoder\\.layer\\.\\d+\\.norm1\\.weight", "encoder\\.layer\\.\\d+\\.norm2\\.weight", "layernorm\\.weight"]}
calibrate: true
