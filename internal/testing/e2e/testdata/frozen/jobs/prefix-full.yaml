version: "0.11"
name: prefix-full
data: {format: language, train: prompts.jsonl, test: {fraction: 0.25}, tokenizers: [{model: gemma3, input: text, length: 74, size: 40, sha256: a69302bfa611cbd09f11adb8ca8967aca1dfbda4e9ad522f798a5abe5ff66cba}]}
model:
  - {pretrained: {model: gemma3, from: text, mode: full, output: tokens, sha256: c5281f2713c90baa199fd5b09d1ad869ce0e0e581ee2a1c9ce2eac3ac92baa09, config: "{\"_sliding_window_pattern\":6,\"architectures\":[\"Gemma3ForCausalLM\"],\"attention_bias\":false,\"attention_dropout\":0,\"attn_logit_softcapping\":null,\"bos_token_id\":2,\"dtype\":\"float32\",\"eos_token_id\":1,\"final_logit_softcapping\":null,\"head_dim\":6,\"hidden_activation\":\"gelu_pytorch_tanh\",\"hidden_size\":16,\"initializer_range\":0.02,\"intermediate_size\":12,\"layer_types\":[\"sliding_attention\",\"full_attention\"],\"max_position_embeddings\":74,\"model_type\":\"gemma3_text\",\"num_attention_heads\":4,\"num_hidden_layers\":2,\"num_key_value_heads\":2,\"pad_token_id\":0,\"query_pre_attn_scalar\":3,\"rms_norm_eps\":0.000001,\"rope_parameters\":{\"full_attention\":{\"factor\":8,\"rope_theta\":1000,\"rope_type\":\"linear\"},\"sliding_attention\":{\"rope_theta\":50,\"rope_type\":\"default\"}},\"sliding_window\":6,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"use_bidirectional_attention\":false,\"use_cache\":true,\"vocab_size\":40}"}}
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 5.0e-05}}
groups:
  - {decay_factor: 0.0, match: ["layers\\.\\d+\\.input_layernorm\\.weight", "layers\\.\\d+\\.post_attention_layernorm\\.weight", "layers\\.\\d+\\.post_feedforward_layernorm\\.weight", "layers\\.\\d+\\.pre_feedforward_layernorm\\.weight", "layers\\.\\d+\\.self_attn\\.k_norm\\.weight", "layers\\.\\d+\\.self_attn\\.q_norm\\.weight", "norm\\.weight"]}
schedule: cosine
epochs: 2
global_batch: 12
lanes: 3
precision: float32
shared_prefix: {fraction: 0.83, tokens: [0, 4, 29, 33, 6, 29, 33, 6, 29, 33, 6, 29, 33, 6, 29, 33, 6, 29, 33, 6, 29, 33, 33, 6, 29]}
