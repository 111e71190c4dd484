name: qwen3-tools
data: {format: language, train: tools.jsonl, tokenizers: [{input: text, length: 1024, model: qwen3, sha256: 3882df8922861af04fb0e229f007f85e8eef4ad3b51dc79a3d903a2284551efd, size: 604}]}
model:
  - {pretrained: {model: qwen3, rank: 2, output: tokens, mode: lora, alpha: 4.0, from: text, sha256: 2d412959b0062533e067e2885a6903199c55d193e50e79a8cbfbfc06d2c81612, config: "{\"architectures\":[\"Qwen3ForCausalLM\"],\"attention_bias\":false,\"attention_dropout\":0,\"bos_token_id\":null,\"dtype\":\"float32\",\"eos_token_id\":null,\"head_dim\":6,\"hidden_act\":\"silu\",\"hidden_size\":16,\"initializer_range\":0.02,\"intermediate_size\":12,\"layer_types\":[\"full_attention\",\"full_attention\"],\"max_position_embeddings\":2048,\"max_window_layers\":28,\"model_type\":\"qwen3\",\"num_attention_heads\":4,\"num_hidden_layers\":2,\"num_key_value_heads\":2,\"pad_token_id\":null,\"rms_norm_eps\":0.000001,\"rope_parameters\":{\"rope_theta\":10000,\"rope_type\":\"default\"},\"sliding_window\":null,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"use_cache\":true,\"use_sliding_window\":false,\"vocab_size\":604}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0005}}
schedule: {cosine: {warmup: 0}}
groups: []
