package pretrained

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// These keys may appear in any config.json, and do not affect the network's output.
const (
	// descriptiveKeys describe where the model comes from and what its outputs are called.
	descriptiveKeys = `model_type architectures architecture transformers_version transformers.js_config finetuning_task name_or_path
		tokenizer_class id2label label2id label_names label_descriptions num_labels num_classes problem_type label_thresholds unsloth_version unsloth_fixed`
	// runtimeKeys control how transformers initializes, stores and runs the model.
	runtimeKeys = `initializer_range dtype torch_dtype use_bfloat16 use_cache gradient_checkpointing output_attentions output_hidden_states
		output_past return_dict torchscript tf_legacy_loss chunk_size_feed_forward attn_implementation tie_word_embeddings tie_encoder_decoder`
	// tokenKeys hold the IDs of special tokens, which the tokenizer's files also define.
	tokenKeys = `bos_token_id eos_token_id eos_token_ids pad_token_id sep_token_id`
	// generationKeys are defaults for text generation, which old versions of transformers wrote for every model.
	// Current versions read them from generation_config.json instead.
	generationKeys = `task_specific_params max_length min_length do_sample early_stopping num_beams num_beam_groups diversity_penalty temperature
		top_k top_p typical_p repetition_penalty length_penalty no_repeat_ngram_size encoder_no_repeat_ngram_size num_return_sequences
		output_scores return_dict_in_generate remove_invalid_values`
)

// Check returns an error if the Python libraries would run the model in a way that lockstep does not implement. [Build]
// does not make these checks, so that models which lockstep has already trained from a folder that fails them can still
// be loaded.
func (f *Folder) Check() error {
	var errs []error
	kind, err := KindOf(f.Config)
	f.values("config.json", f.Config, &errs).only("is_causal", kind == LanguageModel)
	if f.Prompts["default"] != "" && f.Pooling == "" {
		errs = append(errs, fmt.Errorf("%s: lockstep supports a default prompt only for embedding models, and not for a CrossEncoder, for example. "+
			"Copy the model's folder, and set default_prompt_name to null in the copy. "+
			"Then put %q before each input text (for a pair, before the first text)", SentenceConfig, f.Prompts["default"]))
	}
	return errors.Join(append(errs, err)...)
}

// Unapplied returns the settings in the model's files that lockstep does not apply and that might affect the result,
// keyed by file name. It does not cover the tokenizer's files.
func (f *Folder) Unapplied() map[string][]string {
	// Discard errors here, because Build and Preprocessing report them.
	config := f.values("config.json", f.Config, new([]error))
	config.harmless(descriptiveKeys, runtimeKeys, tokenKeys, generationKeys, SentenceConfig)
	config.neutral("is_encoder_decoder", false)
	config.neutral("is_decoder", false)
	config.neutral("add_cross_attention", false)
	family, _ := findFamily(f.Config) // Ignore the error: Open has already checked the architecture.
	config.neutral("is_causal", family.kind == LanguageModel)
	// Build the network and discard it. Building marks the configuration keys that lockstep uses as read.
	family.build(config, Options{Output: Labels, Mode: Full})
	if family.kind == ImageModel {
		_, _ = f.Preprocessing()
	}
	all := map[string][]string{}
	for _, v := range f.settings {
		if keys := v.unread(); len(keys) > 0 {
			all[v.file] = keys
		}
	}
	return all
}

// values returns a reader for the settings c of the named file. All readers of one file share the record of which keys
// have been read.
func (f *Folder) values(file string, c Config, errs *[]error) values {
	v, ok := f.settings[file]
	if !ok {
		v = newValues(file, c, errs)
	}
	v.config, v.errs = c, errs
	f.settings[file] = v
	return v
}

// harmless declares that the given keys do not affect the result. It marks them as read, so that Folder.Unapplied does
// not report them. Each argument may hold several keys, separated by white space.
func (v values) harmless(keys ...string) {
	for _, key := range strings.Fields(strings.Join(keys, " ")) {
		v.get(key)
	}
}

// neutral accepts a setting that lockstep does not implement, if the setting has one of the given values. These are the
// values that match what lockstep does anyway. neutral then marks the key as read, so that Folder.Unapplied reports
// only other values.
func (v values) neutral(key string, like ...any) {
	if slices.ContainsFunc(like, func(x any) bool { return fmt.Sprint(x) == fmt.Sprint(v.config[key]) }) {
		v.get(key)
	}
}

// unread returns the keys that have a value but were never read. It skips private keys, which begin with an underscore.
func (v values) unread() (keys []string) {
	for _, key := range slices.Sorted(maps.Keys(v.config)) {
		object, isObject := v.config[key].(map[string]any)
		switch {
		case v.config[key] == nil, isObject && len(object) == 0, strings.HasPrefix(key, "_"):
		case v.read[v.path+key+"."]:
			keys = append(keys, v.section(key).unread()...)
		case !v.read[v.path+key]:
			keys = append(keys, v.path+key)
		}
	}
	return keys
}
