version: "0.12"
name: int8-training
data: {format: table, train: texts.csv, test: {copies: together, fraction: 0.25}, target: kind, columns: {kind: category, reply: ignore, score: ignore, text: text}, inputs: {tokens: [text]}, splitter: 3, tokenizers: [{model: wider-llama, input: tokens, length: 74, size: 320, sha256: a69302bfa611cbd09f11adb8ca8967aca1dfbda4e9ad522f798a5abe5ff66cba}]}
model:
  - {pretrained: {model: wider-llama, from: tokens, mode: frozen, output: head, pooling: last, sha256: c10beef0830db42e9ec3de8ad69a53762923732194faf74b8a6412f5e8fa9a6e, config: "{\"architectures\":[\"LlamaForCausalLM\"],\"attention_bias\":false,\"attention_dropout\":0,\"bos_token_id\":1,\"dtype\":\"float32\",\"eos_token_id\":2,\"head_dim\":32,\"hidden_act\":\"silu\",\"hidden_size\":128,\"initializer_range\":0.02,\"intermediate_size\":256,\"max_position_embeddings\":74,\"mlp_bias\":false,\"model_type\":\"llama\",\"num_attention_heads\":4,\"num_hidden_layers\":2,\"num_key_value_heads\":2,\"pad_token_id\":null,\"pretraining_tp\":1,\"rms_norm_eps\":0.000001,\"rope_parameters\":{\"rope_theta\":10000,\"rope_type\":\"default\"},\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"use_cache\":true,\"vocab_size\":320}"}}
loss: cross_entropy
metrics:
  - accuracy
optimizer: {adamw: {clip_norm: 1.0, lr: 0.01}}
groups:
  - {decay_factor: 0.0, match: "classifier\\.bias"}
schedule: cosine
epochs: 2
global_batch: 12
lanes: 3
precision: int8_training
shuffle: lane
