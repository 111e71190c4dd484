name: mpnet-retrieval
data: {format: csv, train: ranked.jsonl, columns: {query: text, pos: text, neg: text}, test: {fraction: 0.25}, inputs: {anchor: [query], negative_1: [neg], positive: [pos]}, tokenizers: [{input: anchor, length: 72, model: mpnet, sha256: 3f188339d880e23cae42a794b55568036d82477387d75d2ad2c267ea90a358fc, size: 604}, {input: positive, length: 72, model: mpnet, sha256: 3f188339d880e23cae42a794b55568036d82477387d75d2ad2c267ea90a358fc, size: 604}, {input: negative_1, length: 72, model: mpnet, sha256: 3f188339d880e23cae42a794b55568036d82477387d75d2ad2c267ea90a358fc, size: 604}]}
model:
  - {pretrained: {model: mpnet, output: embedding, mode: full, pooling: mean, normalize: false, sha256: c565c82baeb3ef06c67805b5a49c675832dd81b29fcb7ee065892ee3db483b52, config: "{\"architectures\":[\"MPNetForSequenceClassification\"],\"attention_probs_dropout_prob\":0.1,\"bos_token_id\":0,\"dtype\":\"float32\",\"eos_token_id\":2,\"hidden_act\":\"gelu\",\"hidden_dropout_prob\":0.1,\"hidden_size\":8,\"initializer_range\":0.02,\"intermediate_size\":12,\"layer_norm_eps\":1e-12,\"max_position_embeddings\":74,\"model_type\":\"mpnet\",\"num_attention_heads\":2,\"num_hidden_layers\":2,\"pad_token_id\":1,\"positions_skip_padding\":true,\"relative_attention_num_buckets\":32,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"vocab_size\":604}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: contrastive
metrics:
  - retrieval_accuracy
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0001}}
schedule: {cosine: {warmup: 0}}
groups:
  - {decay_factor: 0.0, lr_factor: 1.0, match: [".*\\.bias", "embeddings\\.LayerNorm\\.weight", "encoder\\.layer\\.\\d+\\.attention\\.LayerNorm\\.weight", "encoder\\.layer\\.\\d+\\.output\\.LayerNorm\\.weight"]}
