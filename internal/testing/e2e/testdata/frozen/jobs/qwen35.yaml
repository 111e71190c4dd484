name: qwen35
data: {format: language, train: chats.jsonl, test: {fraction: 0.25}, tokenizers: [{input: text, length: 74, model: qwen3.5, sha256: a69302bfa611cbd09f11adb8ca8967aca1dfbda4e9ad522f798a5abe5ff66cba, size: 40}]}
model:
  - {pretrained: {model: qwen3.5, mode: full, output: tokens, from: text, sha256: 3ae3765751c332d7f1330b5e3bda723143f81c745213f44bb766e437ea97fdf6, config: "{\"_multimodal\":\"qwen3_5\",\"architectures\":[\"Qwen3_5ForConditionalGeneration\"],\"attention_bias\":false,\"attention_dropout\":0,\"bos_token_id\":null,\"eos_token_id\":null,\"head_dim\":8,\"hidden_act\":\"silu\",\"hidden_size\":16,\"initializer_range\":0.02,\"intermediate_size\":12,\"layer_types\":[\"linear_attention\",\"full_attention\"],\"linear_conv_kernel_dim\":4,\"linear_key_head_dim\":6,\"linear_num_key_heads\":2,\"linear_num_value_heads\":4,\"linear_value_head_dim\":4,\"max_position_embeddings\":74,\"model_type\":\"qwen3_5_text\",\"num_attention_heads\":2,\"num_hidden_layers\":2,\"num_key_value_heads\":1,\"pad_token_id\":null,\"rms_norm_eps\":0.001,\"rope_parameters\":{\"mrope_interleaved\":true,\"mrope_section\":[1,1,1],\"partial_rotary_factor\":0.75,\"rope_theta\":100,\"rope_type\":\"default\"},\"tie_word_embeddings\":false,\"use_cache\":true,\"vocab_size\":40}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 5e-05}}
schedule: {cosine: {warmup: 0}}
groups:
  - {decay_factor: 0.0, lr_factor: 1.0, match: ["layers\\.\\d+\\.input_layernorm\\.weight", "layers\\.\\d+\\.linear_attn\\.A_log", "layers\\.\\d+\\.linear_attn\\.dt_bias", "layers\\.\\d+\\.linear_attn\\.norm\\.weight", "layers\\.\\d+\\.post_attention_layernorm\\.weight", "layers\\.\\d+\\.self_attn\\.k_norm\\.weight", "layers\\.\\d+\\.self_attn\\.q_norm\\.weight", "norm\\.weight"]}
