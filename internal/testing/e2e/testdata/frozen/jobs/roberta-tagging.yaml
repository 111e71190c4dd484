name: roberta-tagging
data: {format: tagged, train: entities.conll, test: {fraction: 0.25}, tokenizers: [{input: words, length: 72, model: roberta, sha256: c8f520fb21086fdea2972e3ebc3d4f4b10bf7592846cead9aa4a3e97e7cf63a2, size: 604}]}
model:
  - {pretrained: {model: roberta, output: head, mode: full, from: words, sha256: 184364a74fda9f675ea030dde3ce55b868ee517188518dbd7e2a53885d39548c, config: "{\"add_cross_attention\":false,\"architectures\":[\"RobertaForSequenceClassification\"],\"attention_probs_dropout_prob\":0.1,\"bos_token_id\":0,\"classifier_dropout\":null,\"dtype\":\"float32\",\"eos_token_id\":2,\"hidden_act\":\"gelu\",\"hidden_dropout_prob\":0.1,\"hidden_size\":8,\"initializer_range\":0.02,\"intermediate_size\":12,\"is_decoder\":false,\"layer_norm_eps\":1e-12,\"max_position_embeddings\":74,\"model_type\":\"roberta\",\"num_attention_heads\":2,\"num_hidden_layers\":2,\"pad_token_id\":1,\"positions_skip_padding\":true,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"type_vocab_size\":1,\"use_cache\":true,\"vocab_size\":604}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - entity_f1
  - entity_precision
  - entity_recall
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0005}}
schedule: {cosine: {warmup: 0}}
groups:
  - {decay_factor: 1.0, lr_factor: 10.0, match: ["classifier\\.weight"]}
  - {decay_factor: 0.0, lr_factor: 10.0, match: ["classifier\\.bias"]}
  - {decay_factor: 0.0, lr_factor: 1.0, match: [".*\\.bias", "embeddings\\.LayerNorm\\.weight", "encoder\\.layer\\.\\d+\\.attention\\.output\\.LayerNorm\\.weight", "encoder\\.layer\\.\\d+\\.output\\.LayerNorm\\.weight"]}
