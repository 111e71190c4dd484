name: gemma4-unified
data: {format: language, train: chats.jsonl, test: {fraction: 0.25}, tokenizers: [{input: text, length: 74, model: gemma4-unified, sha256: a69302bfa611cbd09f11adb8ca8967aca1dfbda4e9ad522f798a5abe5ff66cba, size: 40}]}
model:
  - {pretrained: {model: gemma4-unified, output: tokens, mode: lora, rank: 16, alpha: 32.0, from: text, sha256: d81a18337485f07f2939f6eb3260062085c400f43281ebb4211b053658380a3f, config: "{\"architectures\":[\"Gemma4UnifiedForCausalLM\"],\"attention_bias\":false,\"attention_dropout\":0,\"attention_k_eq_v\":false,\"bos_token_id\":2,\"dtype\":\"float32\",\"eos_token_id\":1,\"final_logit_softcapping\":2,\"head_dim\":6,\"hidden_activation\":\"gelu_pytorch_tanh\",\"hidden_size\":16,\"initializer_range\":0.02,\"intermediate_size\":12,\"layer_types\":[\"sliding_attention\",\"full_attention\"],\"max_position_embeddings\":74,\"model_type\":\"gemma4_unified_text\",\"num_attention_heads\":2,\"num_hidden_layers\":2,\"num_key_value_heads\":2,\"num_kv_shared_layers\":0,\"pad_token_id\":0,\"per_layer_config\":{\"1\":{\"head_dim\":8}},\"rms_norm_eps\":0.000001,\"rope_parameters\":{\"full_attention\":{\"partial_rotary_factor\":0.5,\"rope_theta\":100,\"rope_type\":\"proportional\"},\"sliding_attention\":{\"rope_theta\":50,\"rope_type\":\"default\"}},\"sliding_window\":6,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"use_bidirectional_attention\":\"vision\",\"use_cache\":true,\"use_double_wide_mlp\":false,\"vocab_size\":40}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0005}}
schedule: {cosine: {warmup: 0}}
groups: []
