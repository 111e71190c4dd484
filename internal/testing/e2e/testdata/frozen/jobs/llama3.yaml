name: llama3
data: {format: language, train: documents.jsonl, tokenizers: [{input: text, length: 74, model: llama3, sha256: 0a1997f3f0d43ec1cb16dfe5a0c95b057c1e3504476fe6e1aea071c98dd5e822, size: 604}]}
model:
  - {pretrained: {model: llama3, output: tokens, mode: lora, rank: 16, alpha: 32.0, from: text, sha256: 013f56764ca3839226e8d027b111cf924f6a926f633638abea91a72842814158, config: "{\"architectures\":[\"LlamaForCausalLM\"],\"attention_bias\":false,\"attention_dropout\":0,\"bos_token_id\":1,\"dtype\":\"float32\",\"eos_token_id\":2,\"head_dim\":8,\"hidden_act\":\"silu\",\"hidden_size\":16,\"initializer_range\":0.02,\"intermediate_size\":12,\"max_position_embeddings\":74,\"mlp_bias\":false,\"model_type\":\"llama\",\"num_attention_heads\":4,\"num_hidden_layers\":1,\"num_key_value_heads\":2,\"pad_token_id\":null,\"pretraining_tp\":1,\"rms_norm_eps\":0.000001,\"rope_parameters\":{\"factor\":8,\"high_freq_factor\":4,\"low_freq_factor\":1,\"original_max_position_embeddings\":32,\"rope_theta\":100,\"rope_type\":\"llama3\"},\"tie_word_embeddings\":false,\"transformers_version\":\"5.27.1\",\"use_cache\":true,\"vocab_size\":604}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0005}}
schedule: {cosine: {warmup: 0}}
groups: []
