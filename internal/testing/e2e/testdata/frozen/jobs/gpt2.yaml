name: gpt2
data: {format: language, train: text.txt, length: 16, test: {fraction: 0.25}, tokenizers: [{input: text, length: 16, model: gpt2, sha256: c7c13cef848f4cd6aaf917f79c511a32aae8a24df67c44ce4a4822e44d1e75b9, size: 604}]}
model:
  - {pretrained: {model: gpt2, mode: full, output: tokens, from: text, sha256: 181d7feb2b930df8028c70eb47c484d6cfb3b0d2d296e911a518bcfc9bc8cdee, config: "{\"activation_function\":\"gelu_new\",\"add_cross_attention\":false,\"architectures\":[\"GPT2LMHeadModel\"],\"attn_pdrop\":0.1,\"bos_token_id\":0,\"dtype\":\"float32\",\"embd_pdrop\":0.1,\"eos_token_id\":0,\"initializer_range\":0.02,\"layer_norm_epsilon\":0.00001,\"model_type\":\"gpt2\",\"n_embd\":8,\"n_head\":2,\"n_inner\":null,\"n_layer\":2,\"n_positions\":80,\"pad_token_id\":null,\"reorder_and_upcast_attn\":false,\"resid_pdrop\":0.1,\"scale_attn_by_inverse_layer_idx\":false,\"scale_attn_weights\":true,\"summary_activation\":null,\"summary_first_dropout\":0.1,\"summary_proj_to_labels\":true,\"summary_type\":\"cls_index\",\"summary_use_proj\":true,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"use_cache\":true,\"vocab_size\":604}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 5e-05}}
schedule: {cosine: {warmup: 0}}
groups:
  - {decay_factor: 0.0, lr_factor: 1.0, match: [".*\\.bias", "h\\.\\d+\\.ln_1\\.weight", "h\\.\\d+\\.ln_2\\.weight", "ln_f\\.weight"]}
