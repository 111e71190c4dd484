name: xlm-roberta-reranker
data: {format: csv, train: ranked.jsonl, columns: {query: text, pos: text, neg: text}, test: {fraction: 0.25}, target: relevant, inputs: {tokens: [query, pos]}, negatives: [neg], normalise_target: none, tokenizers: [{input: tokens, length: 72, model: xlm-roberta, sha256: faa01de2f8b9d540e5e95161cb43fd217d0856442b6fbb3e9ea0065756d9ba3e, size: 604}]}
model:
  - {pretrained: {model: xlm-roberta, output: head, mode: full, from: tokens, sha256: ad8173f6066ff60d9ad7ee0e4131d6639e4caf08a15b8a50d0168ccacaefd3cb, config: "{\"add_cross_attention\":false,\"architectures\":[\"XLMRobertaForSequenceClassification\"],\"attention_probs_dropout_prob\":0.1,\"bos_token_id\":0,\"classifier_dropout\":null,\"dtype\":\"float32\",\"eos_token_id\":2,\"hidden_act\":\"gelu\",\"hidden_dropout_prob\":0.1,\"hidden_size\":8,\"initializer_range\":0.02,\"intermediate_size\":12,\"is_decoder\":false,\"layer_norm_eps\":1e-12,\"max_position_embeddings\":74,\"model_type\":\"xlm-roberta\",\"num_attention_heads\":2,\"num_hidden_layers\":1,\"pad_token_id\":1,\"positions_skip_padding\":true,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"type_vocab_size\":1,\"use_cache\":true,\"vocab_size\":604}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: binary_cross_entropy
metrics:
  - micro_f1
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0005}}
schedule: {cosine: {warmup: 1}}
groups:
  - {decay_factor: 1.0, lr_factor: 10.0, match: ["classifier\\.dense\\.weight", "classifier\\.out_proj\\.weight"]}
  - {decay_factor: 0.0, lr_factor: 10.0, match: ["classifier\\.dense\\.bias", "classifier\\.out_proj\\.bias"]}
  - {decay_factor: 0.0, lr_factor: 1.0, match: [".*\\.bias", "embeddings\\.LayerNorm\\.weight", "encoder\\.layer\\.\\d+\\.attention\\.output\\.LayerNorm\\.weight", "encoder\\.layer\\.\\d+\\.output\\.LayerNorm\\.weight"]}
