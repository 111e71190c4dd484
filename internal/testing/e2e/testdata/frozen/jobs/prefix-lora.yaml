version: "0.11"
name: prefix-lora
data: {format: language, train: prompts.jsonl, test: {fraction: 0.25}, tokenizers: [{model: wider-llama, input: text, length: 74, size: 320, sha256: a69302bfa611cbd09f11adb8ca8967aca1dfbda4e9ad522f798a5abe5ff66cba}]}
model:
  - {pretrained: {model: wider-llama, from: text, alpha: 32.0, mode: lora, output: tokens, rank: 16, sha256: c10beef0830db42e9ec3de8ad69a53762923732194faf74b8a6412f5e8fa9a6e, config: "{\"architectures\":[\"LlamaForCausalLM\"],\"attention_bias\":false,\"attention_dropout\":0,\"bos_token_id\":1,\"dtype\":\"float32\",\"eos_token_id\":2,\"head_dim\":32,\"hidden_act\":\"silu\",\"hidden_size\":128,\"initializer_range\":0.02,\"intermediate_size\":256,\"max_position_embeddings\":74,\"mlp_bias\":false,\"model_type\":\"llama\",\"num_attention_heads\":4,\"num_hidden_layers\":2,\"num_key_value_heads\":2,\"pad_token_id\":null,\"pretraining_tp\":1,\"rms_norm_eps\":0.000001,\"rope_parameters\":{\"rope_theta\":10000,\"rope_type\":\"default\"},\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"use_cache\":true,\"vocab_size\":320}"}}
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0005}}
groups: []
schedule: cosine
epochs: 2
global_batch: 12
lanes: 3
precision: mixed
shared_prefix: {fraction: 0.83, tokens: [0, 4, 29, 33, 6, 29, 33, 6, 29, 33, 6, 29, 33, 6, 29, 33, 6, 29, 33, 6, 29, 33, 33, 6, 29]}
