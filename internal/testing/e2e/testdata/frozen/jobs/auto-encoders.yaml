name: auto-encoders
data: {format: table, train: photos.csv, target: price, columns: {photo: image, price: number, text: text}, test: {fraction: 0.2}, inputs: {image: [photo], text: [text]}, missing: median, missing_indicator: true, normalise: quantile, unknown: zero, image: {crop_pct: 1.0, grey: false, interpolation: bilinear, mean: [0.5, 0.5, 0.5], size: [24, 24], std: [0.5, 0.5, 0.5], stretch: true}, tokenizers: [{input: text, length: 74, model: bert, sha256: 3f188339d880e23cae42a794b55568036d82477387d75d2ad2c267ea90a358fc, size: 604}]}
model:
  - {pretrained: {from: image, mode: frozen, model: vit, name: image_vector, normalize: false, output: embedding, sha256: f1e1a2a3234e89410645784aef072c46284ab2db56b27657938c60c345a6933e, config: "{\"architectures\":[\"ViTForImageClassification\"],\"attention_probs_dropout_prob\":0,\"dtype\":\"float32\",\"encoder_stride\":16,\"hidden_act\":\"gelu\",\"hidden_dropout_prob\":0,\"hidden_size\":8,\"image_size\":24,\"initializer_range\":0.02,\"intermediate_size\":12,\"layer_norm_eps\":1e-12,\"model_type\":\"vit\",\"num_attention_heads\":2,\"num_channels\":3,\"num_hidden_layers\":2,\"patch_size\":8,\"pooler_act\":\"tanh\",\"pooler_output_size\":8,\"qkv_bias\":true,\"transformers_version\":\"5.27.1\"}"}}
  - {pretrained: {from: text, mode: frozen, model: bert, name: text_vector, normalize: false, output: embedding, pooling: mean, sha256: 5b543b66e5e78e84338663988049cf2c476d83d6f2930117a3303aa58859d40d, config: "{\"add_cross_attention\":false,\"architectures\":[\"BertForSequenceClassification\"],\"attention_probs_dropout_prob\":0.1,\"bos_token_id\":null,\"classifier_dropout\":null,\"dtype\":\"float32\",\"eos_token_id\":null,\"hidden_act\":\"gelu\",\"hidden_dropout_prob\":0.1,\"hidden_size\":8,\"initializer_range\":0.02,\"intermediate_size\":12,\"is_decoder\":false,\"layer_norm_eps\":1e-12,\"max_position_embeddings\":74,\"model_type\":\"bert\",\"num_attention_heads\":2,\"num_hidden_layers\":2,\"pad_token_id\":0,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"type_vocab_size\":2,\"use_cache\":true,\"vocab_size\":604}"}}
  - {concat: {from: [image_vector, text_vector]}}
  - {ensemble: 4}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - ensemble_head
epochs: 2
global_batch: 12
lanes: 3
loss: mse
metrics:
  - rmse
  - mae
  - r2
optimizer: {adamw: {clip_norm: 1.0, lr: 0.005, weight_decay: 0.1}}
schedule: {cosine: {max_warmup: 0.2, warmup: 0}}
checkpoint: {every: 500}
groups:
  - {decay_factor: 0.0, lr_factor: 1.0, match: ["dense\\.bias", "dense_1\\.bias"]}
shuffle: lane
