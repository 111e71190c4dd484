name: distilbert-lora
data: {format: csv, train: texts.csv, target: kind, columns: {text: text, kind: category, reply: ignore, score: ignore}, test: {fraction: 0.25}, inputs: {tokens: [text]}, tokenizers: [{input: tokens, length: 72, model: distilbert, sha256: 3f188339d880e23cae42a794b55568036d82477387d75d2ad2c267ea90a358fc, size: 604}]}
model:
  - {pretrained: {model: distilbert, mode: lora, rank: 2, output: head, alpha: 4.0, from: tokens, sha256: f38471144c0895d58f461005f3e50bc7959e7d23e5f5da84ba665ea81d679095, config: "{\"activation\":\"gelu\",\"architectures\":[\"DistilBertForSequenceClassification\"],\"attention_dropout\":0.1,\"bos_token_id\":null,\"dim\":8,\"dropout\":0.1,\"dtype\":\"float32\",\"eos_token_id\":null,\"hidden_dim\":12,\"initializer_range\":0.02,\"max_position_embeddings\":72,\"model_type\":\"distilbert\",\"n_heads\":2,\"n_layers\":2,\"pad_token_id\":0,\"qa_dropout\":0.1,\"seq_classif_dropout\":0.2,\"sinusoidal_pos_embds\":false,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"vocab_size\":604}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - accuracy
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0003}}
schedule: {cosine: {warmup: 0}}
groups:
  - {decay_factor: 1.0, lr_factor: 3.0, match: ["classifier\\.weight", "pre_classifier\\.weight"]}
  - {decay_factor: 0.0, lr_factor: 3.0, match: ["classifier\\.bias", "pre_classifier\\.bias"]}
calibrate: true
