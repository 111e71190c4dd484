version: "0.10"
name: fine-tuning-muon
data: {format: table, train: texts.csv, test: {fraction: 0.25}, target: kind, columns: {kind: category, reply: ignore, score: ignore, text: text}, inputs: {tokens: [text]}, tokenizers: [{model: bert, input: tokens, length: 74, size: 604, sha256: 3f188339d880e23cae42a794b55568036d82477387d75d2ad2c267ea90a358fc}]}
model:
  - {pretrained: {model: bert, from: tokens, mode: full, output: head, sha256: 5b543b66e5e78e84338663988049cf2c476d83d6f2930117a3303aa58859d40d, config: "{\"add_cross_attention\":false,\"architectures\":[\"BertForSequenceClassification\"],\"attention_probs_dropout_prob\":0.1,\"bos_token_id\":null,\"classifier_dropout\":null,\"dtype\":\"float32\",\"eos_token_id\":null,\"hidden_act\":\"gelu\",\"hidden_dropout_prob\":0.1,\"hidden_size\":8,\"initializer_range\":0.02,\"intermediate_size\":12,\"is_decoder\":false,\"layer_norm_eps\":1e-12,\"max_position_embeddings\":74,\"model_type\":\"bert\",\"num_attention_heads\":2,\"num_hidden_layers\":2,\"pad_token_id\":0,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"type_vocab_size\":2,\"use_cache\":true,\"vocab_size\":604}"}}
loss: cross_entropy
metrics:
  - accuracy
optimizer: {muon: {adamw_lr_factor: 0.5, beta1: 0.8, beta2: 0.95, clip_norm: 1.0, lr: 0.0004, momentum: 0.8}}
groups:
  - {lr_factor: 13.0, match: ["classifier\\.weight", "pooler\\.dense\\.weight"]}
  - {decay_factor: 0.0, lr_factor: 13.0, match: ["classifier\\.bias", "pooler\\.dense\\.bias"]}
  - {decay_factor: 0.0, match: [".*\\.bias", "embeddings\\.LayerNorm\\.weight", "encoder\\.layer\\.\\d+\\.attention\\.output\\.LayerNorm\\.weight", "encoder\\.layer\\.\\d+\\.output\\.LayerNorm\\.weight"]}
schedule: {cosine: {hold: 0.6}}
epochs: 2
global_batch: 12
lanes: 3
calibrate: true
precision: float32
