name: mistral
data: {format: language, train: documents.jsonl, tokenizers: [{input: text, length: 74, model: mistral, sha256: 63c87d6c974a8e7291067994e0ba4879f0c3da3c170d6f021659435d4634dcd0, size: 860}]}
model:
  - {pretrained: {model: mistral, output: tokens, mode: lora, rank: 16, alpha: 32.0, from: text, sha256: 64ab1b0710c52a0b3046101ced2abbe0ae4a7de3b6dbbbe8a6c165ab948fc53e, config: "{\"architectures\":[\"MistralForCausalLM\"],\"attention_dropout\":0,\"bos_token_id\":1,\"dtype\":\"float32\",\"eos_token_id\":2,\"head_dim\":6,\"hidden_act\":\"silu\",\"hidden_size\":16,\"initializer_range\":0.02,\"intermediate_size\":12,\"max_position_embeddings\":74,\"model_type\":\"mistral\",\"num_attention_heads\":4,\"num_hidden_layers\":2,\"num_key_value_heads\":2,\"pad_token_id\":null,\"rms_norm_eps\":0.000001,\"rope_parameters\":{\"rope_theta\":10000,\"rope_type\":\"default\"},\"sliding_window\":6,\"tie_word_embeddings\":false,\"transformers_version\":\"5.27.1\",\"use_cache\":true,\"vocab_size\":860}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0005}}
schedule: {cosine: {warmup: 0}}
groups: []
