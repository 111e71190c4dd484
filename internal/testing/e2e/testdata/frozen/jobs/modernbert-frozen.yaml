name: modernbert-frozen
data: {format: csv, train: texts.csv, target: kind, columns: {text: text, kind: category, reply: ignore, score: ignore}, test: {fraction: 0.25}, inputs: {tokens: [text]}, tokenizers: [{input: tokens, length: 74, model: modernbert, sha256: c8f520fb21086fdea2972e3ebc3d4f4b10bf7592846cead9aa4a3e97e7cf63a2, size: 604}]}
model:
  - {pretrained: {model: modernbert, mode: frozen, output: head, pooling: mean, from: tokens, sha256: f2beb3a42d42f16ad0248fc4f9367d08600421d4e52762ca8d23ef18145dfd6a, config: "{\"architectures\":[\"ModernBertForSequenceClassification\"],\"attention_bias\":false,\"attention_dropout\":0,\"bos_token_id\":0,\"classifier_activation\":\"gelu\",\"classifier_bias\":false,\"classifier_dropout\":0,\"classifier_pooling\":\"mean\",\"cls_token_id\":0,\"decoder_bias\":true,\"deterministic_flash_attn\":false,\"dtype\":\"float32\",\"embedding_dropout\":0,\"eos_token_id\":0,\"global_attn_every_n_layers\":2,\"hidden_activation\":\"gelu\",\"hidden_size\":8,\"initializer_cutoff_factor\":2,\"initializer_range\":0.02,\"intermediate_size\":12,\"layer_types\":[\"full_attention\",\"sliding_attention\",\"full_attention\"],\"local_attention\":6,\"max_position_embeddings\":74,\"mlp_bias\":false,\"mlp_dropout\":0,\"model_type\":\"modernbert\",\"norm_bias\":false,\"norm_eps\":0.00001,\"num_attention_heads\":2,\"num_hidden_layers\":3,\"pad_token_id\":1,\"rope_parameters\":{\"full_attention\":{\"rope_theta\":160000,\"rope_type\":\"default\"},\"sliding_attention\":{\"rope_theta\":50,\"rope_type\":\"default\"}},\"sep_token_id\":0,\"sparse_pred_ignore_index\":-100,\"sparse_prediction\":false,\"tie_word_embeddings\":true,\"transformers_version\":\"5.27.1\",\"vocab_size\":604}"}}
epochs: 2
global_batch: 12
lanes: 3
loss: cross_entropy
metrics:
  - accuracy
optimizer: {adamw: {clip_norm: 1.0, lr: 0.01}}
schedule: {cosine: {warmup: 0}}
groups:
  - {decay_factor: 0.0, lr_factor: 1.0, match: ["classifier\\.bias"]}
shuffle: lane
calibrate: true
