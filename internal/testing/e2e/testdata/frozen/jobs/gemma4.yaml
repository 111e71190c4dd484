name: gemma4
data: {format: language, train: chats.jsonl, test: {fraction: 0.25}, tokenizers: [{input: text, length: 74, model: gemma4-e, sha256: a69302bfa611cbd09f11adb8ca8967aca1dfbda4e9ad522f798a5abe5ff66cba, size: 40}]}
model:
  - {pretrained: {model: gemma4-e, output: tokens, mode: lora, rank: 16, alpha: 32.0, from: text, sha256: eb7062e4e4012afabfb558074360ddcf0efd9a5f6cf877a7e30a6deec261af30, config: "{\"_multimodal\":\"gemma4\",\"architectures\":[\"Gemma4ForConditionalGeneration\"],\"attention_bias\":false,\"attention_dropout\":0,\"attention_k_eq_v\":false,\"bos_token_id\":2,\"enable_moe_block\":false,\"eos_token_id\":1,\"final_logit_softcapping\":2,\"head_dim\":6,\"hidden_activation\":\"gelu_pytorch_tanh\",\"hidden_size\":16,\"hidden_size_per_layer_input\":8,\"initializer_range\":0.02,\"intermediate_size\":12,\"layer_types\":[\"sliding_attention\",\"full_attention\",\"sliding_attention\",\"full_attention\"],\"max_position_embeddings\":74,\"model_type\":\"gemma4_text\",\"moe_intermediate_size\":null,\"num_attention_heads\":2,\"num_experts\":null,\"num_hidden_layers\":4,\"num_key_value_heads\":1,\"num_kv_shared_layers\":2,\"pad_token_id\":0,\"per_layer_config\":{\"1\":{\"head_dim\":8},\"3\":{\"head_dim\":8}},\"rms_norm_eps\":0.000001,\"rope_parameters\":{\"full_attention\":{\"partial_rotary_factor\":0.5,\"rope_theta\":100,\"rope_type\":\"proportional\"},\"sliding_attention\":{\"rope_theta\":50,\"rope_type\":\"default\"}},\"sliding_window\":6,\"tie_word_embeddings\":true,\"top_k_experts\":null,\"use_bidirectional_attention\":null,\"use_cache\":true,\"use_double_wide_mlp\":true,\"vocab_size\":40,\"vocab_size_per_layer_input\":40}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0005}}
schedule: {cosine: {warmup: 0}}
groups: []
