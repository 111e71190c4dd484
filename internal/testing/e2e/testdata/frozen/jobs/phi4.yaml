name: phi4
data: {format: language, train: documents.jsonl, tokenizers: [{input: text, length: 74, model: phi4-mini, sha256: 79cae2fa864d9948db875c17263f295ce1b2786b10f88fff22c56489db721375, size: 604}]}
model:
  - {pretrained: {model: phi4-mini, output: tokens, mode: lora, rank: 16, alpha: 32.0, from: text, sha256: 34dc0c8e7253da7b0786d48ecc190ce02c53ea62e17f95bf1fd0cb6663c2b72e, config: "{\"architectures\":[\"Phi3ForCausalLM\"],\"attention_dropout\":0,\"bos_token_id\":1,\"dtype\":\"float32\",\"embd_pdrop\":0,\"eos_token_id\":0,\"hidden_act\":\"silu\",\"hidden_size\":16,\"initializer_range\":0.02,\"intermediate_size\":12,\"max_position_embeddings\":2368,\"model_type\":\"phi3\",\"num_attention_heads\":2,\"num_hidden_layers\":2,\"num_key_value_heads\":1,\"original_max_position_embeddings\":74,\"pad_token_id\":null,\"resid_pdrop\":0,\"rms_norm_eps\":0.00001,\"rope_parameters\":{\"long_factor\":[2,4,8],\"original_max_position_embeddings\":74,\"partial_rotary_factor\":0.75,\"rope_theta\":100,\"rope_type\":\"longrope\",\"short_factor\":[1,1.5,2]},\"sliding_window\":null,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"use_cache\":true,\"vocab_size\":604}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0005}}
schedule: {cosine: {warmup: 0}}
groups: []
