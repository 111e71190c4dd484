name: qwen2
data: {format: language, train: chats.jsonl, test: {fraction: 0.25}, tokenizers: [{input: text, length: 74, model: qwen2-yarn, sha256: a69302bfa611cbd09f11adb8ca8967aca1dfbda4e9ad522f798a5abe5ff66cba, size: 40}]}
model:
  - {pretrained: {model: qwen2-yarn, target_modules: [q_proj, v_proj], output: tokens, mode: lora, rank: 16, alpha: 32.0, from: text, sha256: e44abfd2881e5247967c9f5d5a6d3a966f19a3c5e8d0cc042b6078af1165fbf7, config: "{\"architectures\":[\"Qwen2ForCausalLM\"],\"attention_dropout\":0,\"bos_token_id\":null,\"dtype\":\"float32\",\"eos_token_id\":null,\"hidden_act\":\"silu\",\"hidden_size\":16,\"initializer_range\":0.02,\"intermediate_size\":12,\"layer_types\":[\"full_attention\",\"sliding_attention\"],\"max_position_embeddings\":74,\"max_window_layers\":1,\"model_type\":\"qwen2\",\"num_attention_heads\":2,\"num_hidden_layers\":2,\"num_key_value_heads\":1,\"pad_token_id\":null,\"rms_norm_eps\":0.000001,\"rope_parameters\":{\"factor\":4,\"original_max_position_embeddings\":32,\"rope_theta\":100,\"rope_type\":\"yarn\"},\"sliding_window\":6,\"tie_word_embeddings\":false,\"transformers_version\":\"5.27.1\",\"use_cache\":true,\"use_sliding_window\":true,\"vocab_size\":40}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0005}}
schedule: {cosine: {warmup: 0}}
groups: []
