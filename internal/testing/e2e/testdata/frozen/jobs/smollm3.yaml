name: smollm3
data: {format: language, train: texts.csv, prompt: text, answer: reply, template: chatml, tokenizers: [{input: text, length: 74, model: smollm3, sha256: ef336d343eed9063a10001d3447edf63b80c3dac29745db21338ef92a3ff1724, size: 604}]}
model:
  - {pretrained: {model: smollm3, output: tokens, mode: lora, rank: 16, alpha: 32.0, from: text, sha256: fc071bf721bc0fe0ad5fc207663478730b155cbe2b787e919716b9c123da257d, config: "{\"architectures\":[\"SmolLM3ForCausalLM\"],\"attention_bias\":false,\"attention_dropout\":0,\"bos_token_id\":0,\"dtype\":\"float32\",\"eos_token_id\":0,\"hidden_act\":\"silu\",\"hidden_size\":16,\"initializer_range\":0.02,\"intermediate_size\":12,\"layer_types\":[\"full_attention\",\"full_attention\"],\"max_position_embeddings\":74,\"mlp_bias\":false,\"model_type\":\"smollm3\",\"no_rope_layer_interval\":2,\"no_rope_layers\":[1,0],\"num_attention_heads\":4,\"num_hidden_layers\":2,\"num_key_value_heads\":2,\"pad_token_id\":null,\"rms_norm_eps\":0.000001,\"rope_parameters\":{\"rope_theta\":2000000,\"rope_type\":\"default\"},\"sliding_window\":null,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"use_cache\":true,\"use_sliding_window\":false,\"vocab_size\":604}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0005}}
schedule: {cosine: {warmup: 0}}
groups: []
