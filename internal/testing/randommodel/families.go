package randommodel

// Family describes a tiny test model that imitates a published language model. It has the same configuration keys, type
// of tokenizer, added tokens, tokenizer settings and chat template.
type Family struct {
	Name string
	// Type is the text model's model_type. The other two fields hold members of a JSON object. Those in config override
	// the default configuration that [Tiny] generates. Those in multimodal form the outer configuration, if the text
	// model is part of a multimodal model.
	Type, config, multimodal string

	pipeline pipeline
	// These fields list the tokenizer's added tokens, separated by spaces:
	//
	//   - special: ordinary special tokens
	//   - stripping: special tokens that strip the white space after them
	//   - plain: tokens that are not special
	special, stripping, plain string
	// These fields each hold one token. The spare token is a special token that has no embedding. The start token is
	// prepended to every text by the tokenizer.
	spare, start string
	// settings holds the JSON members of tokenizer_config.json. The field "ends" lists the end tokens for
	// generation_config.json. If it is empty, that file is not written.
	settings, ends string
	// template is the name of a chat template in testdata/templates.py. If ownFile is set, the template is written to
	// chat_template.jinja instead of tokenizer_config.json.
	template string
	ownFile  bool
}

// Chats reports whether the model has a chat template.
func (f Family) Chats() bool { return f.template != "" }

// Families returns at least one model of each family of language models.
func Families() (all []Family) {
	all = append(all, llamas()...)
	all = append(all, qwens()...)
	all = append(all, gemmas()...)
	all = append(all, phis()...)
	return append(all, Family{Name: "gpt2", Type: "gpt2", pipeline: byteLevel("", false), special: "<|endoftext|>", settings: `"model_max_length": 1024`,
		config: `"n_ctx": 256, "activation_function": "gelu_new", "summary_type": "cls_index", "summary_use_proj": true, "task_specific_params": {"text-generation": {"do_sample": true}}`})
}

func llamas() []Family {
	llama3 := Family{Name: "llama3.1", Type: "llama", pipeline: byteLevel(llama3Words, true), template: "llama3_1", start: "<|begin_of_text|>",
		config:   `"pretraining_tp": 1, "mlp_bias": false, "tie_word_embeddings": false, "rope_scaling": {"rope_type": "llama3", "factor": 8, "low_freq_factor": 1, "high_freq_factor": 4, "original_max_position_embeddings": 32}`,
		special:  "<|begin_of_text|> <|end_of_text|> <|start_header_id|> <|end_header_id|> <|eom_id|> <|eot_id|> <|python_tag|>",
		settings: `"bos_token": "<|begin_of_text|>", "eos_token": "<|eot_id|>", "clean_up_tokenization_spaces": true, "tokenizer_class": "PreTrainedTokenizerFast"`,
		ends:     "<|end_of_text|> <|eom_id|> <|eot_id|>"}
	dated := llama3 // Llama 3.2's chat template includes today's date.
	dated.Name, dated.template, dated.config = "llama3.2", "llama3_2", dated.config+`, "tie_word_embeddings": true`
	digits := byteLevel("", false)
	digits.preTokenizer = sequence("pretokenizers", object{"type": "Digits", "individual_digits": true}, digits.preTokenizer)
	return []Family{llama3, dated,
		{Name: "smollm2", Type: "llama", pipeline: digits, template: "smollm2", special: "<|endoftext|> <|im_start|> <|im_end|>", ends: "<|im_end|>",
			config:   `"is_llama_config": true, "rope_interleaved": false, "rope_scaling": null, "transformers.js_config": {"kv_cache_dtype": {"fp16": "float16"}}`,
			settings: `"bos_token": "<|im_start|>", "eos_token": "<|im_end|>", "pad_token": "<|im_end|>", "unk_token": "<|endoftext|>", "add_prefix_space": false, "tokenizer_class": "GPT2Tokenizer"`},
		{Name: "smollm3", Type: "smollm3", pipeline: byteLevel(llama3Words, true), template: "smollm3", ownFile: true, ends: "<|im_end|>",
			config:  `"num_hidden_layers": 4, "no_rope_layer_interval": 4, "no_rope_layers": [1, 1, 1, 0], "use_sliding_window": false, "sliding_window": null, "max_window_layers": 28, "pretraining_tp": 2`,
			special: "<|begin_of_text|> <|end_of_text|> <|im_start|> <|im_end|>", plain: "<think> </think> <tool_call> </tool_call>",
			settings: `"bos_token": null, "eos_token": "<|im_end|>", "pad_token": "<|im_end|>", "fast": false, "tokenizer_class": "PreTrainedTokenizerFast"`},
		{Name: "mistral", Type: "mistral", config: `"sliding_window": null, "tie_word_embeddings": false`, template: "mistral", special: "<unk> <s> </s>", start: "<s>", ends: "</s>",
			pipeline: sentencePiece(nil, object{"type": "Metaspace", "replacement": "▁", "prepend_scheme": "first", "split": false}, true),
			settings: `"bos_token": "<s>", "eos_token": "</s>", "unk_token": "<unk>", "pad_token": null, "add_bos_token": true, "add_prefix_space": null, "legacy": false, "tokenizer_class": "LlamaTokenizer"`}}
}

func qwens() []Family {
	qwen2 := Family{Name: "qwen2.5", Type: "qwen2", pipeline: byteLevel(qwenWords, false), template: "qwen2_5", ends: "<|im_end|> <|endoftext|>",
		config:  `"sliding_window": 32768, "use_sliding_window": false, "max_window_layers": 21, "head_dim": null`,
		special: "<|endoftext|> <|im_start|> <|im_end|> <|image_pad|>", plain: "<tool_call> </tool_call> <tool_response> </tool_response> <think> </think>",
		settings: `"bos_token": null, "eos_token": "<|im_end|>", "pad_token": "<|endoftext|>", "unk_token": null, "add_bos_token": false, "add_prefix_space": false,
			"additional_special_tokens": ["<|im_start|>", "<|im_end|>"], "errors": "replace", "split_special_tokens": false, "tokenizer_class": "Qwen2Tokenizer"`}
	qwen2.pipeline.normalizer = object{"type": "NFC"}
	qwen3 := qwen2
	qwen3.Name, qwen3.Type, qwen3.template, qwen3.config = "qwen3", "qwen3", "qwen3", `"sliding_window": null, "use_sliding_window": false, "max_window_layers": 28, "attention_bias": false`
	small := qwen2 // The small Qwen3.5 models think only on request, and have no generation_config.json.
	small.Name, small.Type, small.template, small.ownFile, small.ends = "qwen3.5-small", "qwen3_5_text", "qwen3_5_nothink", true, ""
	small.pipeline.preTokenizer = byteLevel(qwen35Words, false).preTokenizer
	small.settings += `, "extra_special_tokens": {"image_token": "<|image_pad|>"}, "processor_class": "Qwen3VLProcessor", "pretokenize_regex": ` + jsonOf(qwen35Words)
	small.multimodal = `"model_type": "qwen3_5", "architectures": ["Qwen3_5ForConditionalGeneration"], "image_token_id": 3, "vision_config": {"depth": 1}`
	small.config = `"num_hidden_layers": 4, "full_attention_interval": 4, "attn_output_gate": true, "mlp_only_layers": [], "mamba_ssm_dtype": "float32",
		"mtp_num_hidden_layers": 1, "mtp_use_dedicated_embeddings": false, "rope_theta": null,
		"rope_parameters": {"rope_type": "default", "rope_theta": 10000000, "partial_rotary_factor": 0.25, "mrope_interleaved": true, "mrope_section": [2, 1, 1]}`
	large := small
	large.Name, large.template, large.ends = "qwen3.5", "qwen3_5_think", qwen2.ends
	large.config += `, "tie_word_embeddings": false, "output_gate_type": "swish", "partial_rotary_factor": 0.25`
	return []Family{qwen2, qwen3, small, large}
}

func gemmas() []Family {
	const roles = `"bos_token": "<bos>", "eos_token": "<eos>", "pad_token": "<pad>", "unk_token": "<unk>", "tokenizer_class": "GemmaTokenizer", `
	pieces := sentencePiece(replace(" ", "▁"), object{"type": "Split", "pattern": object{"String": " "}, "behavior": "MergedWithPrevious", "invert": false}, false)
	small := Family{Name: "gemma4-e", Type: "gemma4_text", pipeline: pieces, template: "gemma4_v5", ownFile: true, ends: "<eos> <turn|> <|tool_response>",
		multimodal: `"model_type": "gemma4", "architectures": ["Gemma4ForConditionalGeneration"], "eos_token_id": [1, 5], "vision_config": {"hidden_size": 4}, "audio_config": {"hidden_size": 4}`,
		config: Gemma4Layers + `"sliding_window": 16, "final_logit_softcapping": 30, "enable_moe_block": false, "num_experts": null, "top_k_experts": null, "expert_intermediate_size": null, "moe_intermediate_size": null,
			"rope_parameters": {"full_attention": {"rope_type": "proportional", "rope_theta": 1000000, "partial_rotary_factor": 0.25}, "sliding_attention": {"rope_type": "default", "rope_theta": 10000}}`,
		special:  `<pad> <eos> <bos> <unk> <|turn> <turn|> <|think|> <|channel> <channel|> <|tool> <tool|> <|tool_call> <tool_call|> <|tool_response> <tool_response|> <|"|> <|video|>`,
		settings: roles + `"backend": "tokenizers", "padding_side": "left", "processor_class": "Gemma4Processor", "eot_token": "<turn|>", "extra_special_tokens": ["<|video|>"], "response_schema": {"type": "object"}`}
	large := small // Unlike the small Gemma 4, the large one has an empty thinking block in its prompts.
	large.Name, large.template = "gemma4", "gemma4_v10"
	unified := large
	unified.Name, unified.Type = "gemma4-unified", "gemma4_unified_text"
	unified.multimodal = `"model_type": "gemma4_unified", "architectures": ["Gemma4UnifiedForConditionalGeneration"], "vision_config": {"hidden_size": 4}`
	large.config += `, "hidden_size_per_layer_input": 0, "attention_k_eq_v": true, "num_global_key_value_heads": 1, "use_bidirectional_attention": "vision"`
	small.config += `, "num_kv_shared_layers": 2, "use_double_wide_mlp": true, "hidden_size_per_layer_input": 32, "vocab_size_per_layer_input": 896`
	return []Family{small, large, unified,
		{Name: "gemma3", Type: "gemma3_text", pipeline: pieces, template: "gemma3", start: "<bos>", ends: "<eos> <end_of_turn>",
			config: `"num_hidden_layers": 6, "sliding_window": 16, "sliding_window_pattern": 6, "_sliding_window_pattern": 6, "query_pre_attn_scalar": 32, "rope_local_base_freq": 10000, "rope_scaling": null,
				"cache_implementation": "hybrid", "attn_logit_softcapping": null, "final_logit_softcapping": null, "hidden_activation": "gelu_pytorch_tanh", "use_bidirectional_attention": false`,
			special: "<pad> <eos> <bos> <unk> <start_of_turn> <end_of_turn>", spare: "<image_soft_token>",
			settings: roles + `"add_bos_token": true, "image_token": "<image_soft_token>", "extra_special_tokens": {"image_token": "<image_soft_token>"}, "processor_class": "Gemma3Processor"`}}
}

func phis() []Family {
	const phi = `"auto_map": {"AutoConfig": "configuration_phi3.Phi3Config"}, "attention_bias": false, "embd_pdrop": 0, "resid_pdrop": 0, "head_dim": null, `
	return []Family{
		{Name: "phi3.5", Type: "phi3", template: "phi3_5", config: phi + `"sliding_window": 262144, "tie_word_embeddings": false`, ends: "<|end|> <|assistant|> <|endoftext|>",
			pipeline: sentencePiece(sequence("normalizers", object{"type": "Prepend", "prepend": "▁"}, replace(" ", "▁")), nil, true),
			special:  "<unk> <s> <|endoftext|>", stripping: "</s> <|assistant|> <|system|> <|end|> <|user|>",
			settings: `"bos_token": "<s>", "eos_token": "<|endoftext|>", "pad_token": "<|endoftext|>", "unk_token": "<unk>", "add_bos_token": false, "legacy": false, "tokenizer_class": "LlamaTokenizer"`},
		{Name: "phi4", Type: "phi3", template: "phi4", config: phi + `"sliding_window": null, "tie_word_embeddings": false`, pipeline: byteLevel(llama3Words, false),
			stripping: "<|endoftext|> <|im_start|> <|im_end|> <|im_sep|>", ends: "<|endoftext|> <|im_end|>",
			settings: `"bos_token": "<|endoftext|>", "eos_token": "<|im_end|>", "add_prefix_space": false, "tokenizer_class": "GPT2Tokenizer"`},
		{Name: "phi4-mini", Type: "phi3", template: "phi4_mini", pipeline: byteLevel(o200kWords, false), ends: "<|end|> <|endoftext|>",
			config: phi + `"sliding_window": 262144, "full_attn_mod": 1, "interpolate_factor": 1, "lm_head_bias": false, "mlp_bias": false, "partial_rotary_factor": 0.25, "max_position_embeddings": 8192,
				"original_max_position_embeddings": 256, "rope_scaling": {"type": "longrope", "short_factor": [1, 1, 1, 1], "long_factor": [1, 2, 4, 8]}`,
			special: "<|endoftext|>", stripping: "<|assistant|> <|end|> <|user|> <|system|>", plain: "<|tool|> <|/tool|> <|tool_call|> <|/tool_call|>",
			settings: `"bos_token": "<|endoftext|>", "eos_token": "<|endoftext|>", "pad_token": "<|endoftext|>", "add_bos_token": false, "add_prefix_space": false, "tokenizer_class": "GPT2Tokenizer"`}}
}
