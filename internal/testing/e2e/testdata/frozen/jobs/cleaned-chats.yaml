version: "0.12"
name: cleaned-chats
data: {format: language, train: strays.jsonl, test: {fraction: 0.25}, splitter: 3, template: "{% if tools %}w10 {% endif %}{% for m in messages %}{{ m.content }} {% for c in m.tool_calls | default([]) %}{{ c.function.name }} {% for key in c.function.arguments %}{{ key }} {% endfor %}{% endfor %}{{ eos_token }} {% endfor %}", tokenizers: [{model: llama, input: text, length: 74, size: 40, sha256: a69302bfa611cbd09f11adb8ca8967aca1dfbda4e9ad522f798a5abe5ff66cba}], rules: 8}
model:
  - {pretrained: {model: llama, from: text, alpha: 32.0, mode: lora, output: tokens, rank: 16, sha256: 644f82754ce828995eefd08f6c9432772527c79879bebd51369fb7583bc90264, config: "{\"architectures\":[\"LlamaForCausalLM\"],\"attention_bias\":false,\"attention_dropout\":0,\"bos_token_id\":1,\"dtype\":\"float32\",\"eos_token_id\":2,\"head_dim\":4,\"hidden_act\":\"silu\",\"hidden_size\":16,\"initializer_range\":0.02,\"intermediate_size\":12,\"max_position_embeddings\":74,\"mlp_bias\":false,\"model_type\":\"llama\",\"num_attention_heads\":4,\"num_hidden_layers\":2,\"num_key_value_heads\":2,\"pad_token_id\":null,\"pretraining_tp\":1,\"rms_norm_eps\":0.000001,\"rope_parameters\":{\"rope_theta\":10000,\"rope_type\":\"default\"},\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"use_cache\":true,\"vocab_size\":40}"}}
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0005}}
groups: []
schedule: cosine
epochs: 2
global_batch: 12
lanes: 3
precision: float32
shared_prefix: {tokens: [29, 33, 33, 6, 29, 33, 33, 6, 29, 33, 33, 6, 1, 6, 29, 33]}
