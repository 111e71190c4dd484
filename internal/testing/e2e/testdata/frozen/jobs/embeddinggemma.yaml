name: embeddinggemma
data: {format: csv, train: texts.csv, columns: {text: text, reply: text, kind: ignore, score: ignore}, prompts: {Clustering: "c ", document: "d ", query: "q "}, inputs: {anchor: [text], positive: [reply]}, tokenizers: [{input: anchor, length: 74, model: embeddinggemma, sha256: b9c08ca3f5ce1401bb1259b6365fb8771249673bca3c3d224026108d0759cb32, size: 860}, {input: positive, length: 74, model: embeddinggemma, sha256: b9c08ca3f5ce1401bb1259b6365fb8771249673bca3c3d224026108d0759cb32, size: 860}]}
model:
  - {pretrained: {model: embeddinggemma, output: embedding, mode: full, pooling: mean, normalize: true, sha256: 5a2771f9bc04edbcfbe8e70bd94571eaf2b5d450d90ffcebd8b23363d61b2211, config: "{\"_sliding_window_pattern\":6,\"architectures\":[\"Gemma3TextModel\"],\"attention_bias\":false,\"attention_dropout\":0,\"attn_logit_softcapping\":null,\"bos_token_id\":2,\"config_sentence_transformers.json\":{\"dense_modules\":[{\"activation_function\":\"torch.nn.modules.linear.Identity\",\"bias\":false,\"in_features\":16,\"out_features\":24},{\"activation_function\":\"torch.nn.modules.linear.Identity\",\"bias\":false,\"in_features\":24,\"out_features\":3}],\"prompts\":{\"Clustering\":\"c \",\"document\":\"d \",\"query\":\"q \"}},\"dtype\":\"float32\",\"eos_token_id\":1,\"final_logit_softcapping\":null,\"head_dim\":6,\"hidden_activation\":\"gelu_pytorch_tanh\",\"hidden_size\":16,\"initializer_range\":0.02,\"intermediate_size\":12,\"layer_types\":[\"sliding_attention\",\"full_attention\"],\"max_position_embeddings\":74,\"model_type\":\"gemma3_text\",\"num_attention_heads\":4,\"num_hidden_layers\":2,\"num_key_value_heads\":2,\"pad_token_id\":0,\"query_pre_attn_scalar\":3,\"rms_norm_eps\":0.000001,\"rope_parameters\":{\"full_attention\":{\"factor\":8,\"rope_theta\":1000,\"rope_type\":\"linear\"},\"sliding_attention\":{\"rope_theta\":50,\"rope_type\":\"default\"}},\"sliding_window\":6,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"use_bidirectional_attention\":true,\"use_cache\":true,\"vocab_size\":860}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: contrastive
metrics:
  - retrieval_accuracy
optimizer: {adamw: {clip_norm: 1.0, lr: 0.0001}}
schedule: {cosine: {warmup: 0}}
groups:
  - {decay_factor: 0.0, lr_factor: 1.0, match: ["layers\\.\\d+\\.input_layernorm\\.weight", "layers\\.\\d+\\.post_attention_layernorm\\.weight", "layers\\.\\d+\\.post_feedforward_layernorm\\.weight", "layers\\.\\d+\\.pre_feedforward_layernorm\\.weight", "layers\\.\\d+\\.self_attn\\.k_norm\\.weight", "layers\\.\\d+\\.self_attn\\.q_norm\\.weight", "norm\\.weight"]}
