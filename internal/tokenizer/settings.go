package tokenizer

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// These lists hold the configuration keys that Unapplied does not report, because lockstep applies them or because they
// do not affect the token ids. Keys that end in _token define special tokens, and are checked separately.
const (
	// knownSettings lists the known keys of tokenizer_config.json. lockstep can ignore the keys on the second line,
	// from add_bos_token to from_slow, because transformers also ignores them in favor of tokenizer.json.
	knownSettings = `model_max_length max_len chat_template tokenizer_class truncation_side
		add_bos_token add_eos_token do_basic_tokenize never_split legacy sp_model_kwargs keep_accents use_default_system_prompt from_slow
		backend is_local local_files_only name_or_path special_tokens_map_file tokenizer_file full_tokenizer_file init_inputs use_fast fast vocab_size
		model_input_names processor_class model_specific_special_tokens trim_offsets errors clean_up_tokenization_spaces spaces_between_special_tokens
		padding_side pad_to_multiple_of pad_token_type_id max_length stride truncation_strategy response_schema response_template`
	// knownGeneration lists keys of generation_config.json. The keys for length and sampling are harmless because the
	// caller chooses those settings.
	knownGeneration = `eos_token_id bos_token_id pad_token_id transformers_version use_cache cache_implementation output_attentions output_hidden_states
		max_length max_new_tokens do_sample temperature top_k top_p`
)

type object = map[string]any

// settings parses the named JSON file in files. It returns nil if the file is missing or invalid.
func settings(files map[string]string, name string) (fields object) {
	_ = json.Unmarshal([]byte(files[name]), &fields) // Ignore the error: FromFiles reports invalid files.
	return fields
}

// applySettings copies settings such as do_lower_case from tokenizer_config.json into tokenizer.json, in the cases
// where transformers lets them override that file. The map holds the content of both files, and is modified in place.
// If the two files already agree, tokenizer.json is left unchanged.
func applySettings(files map[string]string) {
	var file map[string]json.RawMessage
	config := settings(files, configFile)
	class, _ := config["tokenizer_class"].(string)
	if config == nil || followsFile(class) || json.Unmarshal([]byte(files[File]), &file) != nil {
		return
	}
	changed := false
	override := func(section, kind, field, key string, classDefault any) {
		var fields object
		value, given := config[key]
		if !given {
			value = classDefault
		}
		if _, isFlag := value.(bool); !isFlag && value != classDefault || !given && class == "" ||
			json.Unmarshal(file[section], &fields) != nil || fields["type"] != kind || fields[field] == value {
			return
		}
		fields[field], changed = value, true
		file[section], _ = json.Marshal(fields) // Marshal cannot fail, because the values were parsed from JSON.
	}
	override("normalizer", "BertNormalizer", "lowercase", "do_lower_case", true)
	override("normalizer", "BertNormalizer", "strip_accents", "strip_accents", nil)
	override("normalizer", "BertNormalizer", "handle_chinese_chars", "tokenize_chinese_chars", true)
	override("pre_tokenizer", "ByteLevel", "add_prefix_space", "add_prefix_space", false)
	if changed {
		text, _ := json.Marshal(file)
		files[File] = string(text)
	}
}

// followsFile reports whether the given tokenizer class of transformers uses tokenizer.json unchanged, without
// overrides from tokenizer_config.json.
func followsFile(class string) bool {
	return class != "" && !slices.Contains([]string{"Bert", "DistilBert", "Roberta", "GPT2"}, strings.TrimSuffix(strings.TrimSuffix(class, "Fast"), "Tokenizer"))
}

// TruncatesLeft reports whether the tokenizer's files specify truncation from the left. Callers can pass the result as
// Options.TruncateLeft.
func (t *Tokenizer) TruncatesLeft() bool {
	if side, ok := settings(t.config.files, configFile)["truncation_side"].(string); ok {
		return side == "left"
	}
	return t.truncatesLeft
}

// Unapplied returns the settings in the [OptionalFiles] that lockstep does not apply and that might affect the result,
// keyed by file name.
func (t *Tokenizer) Unapplied() map[string][]string {
	all := map[string][]string{}
	for file, known := range map[string]string{configFile: knownSettings, specialFile: "", generationFile: knownGeneration} {
		fields := settings(t.config.files, file)
		for _, key := range slices.Sorted(maps.Keys(fields)) {
			if fields[key] != nil && key != "" && key[0] != '_' && !slices.Contains(strings.Fields(known), key) && !t.agrees(key, fields[key]) {
				all[file] = append(all[file], key)
			}
		}
	}
	return all
}

// agrees reports whether the tokenizer already behaves as the configuration setting with the given key and value
// requires.
func (t *Tokenizer) agrees(key string, value any) bool {
	switch key {
	// Load has already applied these settings in the cases where transformers does.
	case "do_lower_case", "strip_accents", "tokenize_chinese_chars":
		return true
	case "add_prefix_space":
		words := t.preTokenize(nil, t.normalize(newText("a")))
		return value == (len(words) > 0 && words[0].s != "a")
	case "pretokenize_regex":
		var file struct {
			PreTokenizer any `json:"pre_tokenizer"`
		}
		_ = json.Unmarshal([]byte(t.config.files[File]), &file) // Ignore the error: Parse has already accepted this file.
		pattern, ok := value.(string)
		return ok && hasPattern(file.PreTokenizer, pattern)
	case "split_special_tokens", "fix_mistral_regex":
		return value == false
	case "repetition_penalty", "num_beams":
		return value == 1.0
	case "added_tokens_decoder", "additional_special_tokens", "extra_special_tokens":
		return t.hasTokens(value)
	}
	return strings.HasSuffix(key, "_token") && t.hasTokens(value)
}

// hasPattern reports whether a pre-tokenizer, or any step of a Sequence of pre-tokenizers, splits text with the given
// regular expression.
func hasPattern(preTokenizer any, regex string) bool {
	fields, _ := preTokenizer.(object)
	pattern, _ := fields["pattern"].(object)
	inner, _ := fields["pretokenizers"].([]any)
	return pattern["Regex"] == regex || slices.ContainsFunc(inner, func(p any) bool { return hasPattern(p, regex) })
}

// hasTokens reports whether the vocabulary contains all tokens in value, which is a single token or a JSON list or
// object of tokens. It matters because transformers would add any missing tokens to the vocabulary.
func (t *Tokenizer) hasTokens(value any) bool {
	switch value := value.(type) {
	case string:
		_, ok := t.ID(value)
		return ok || value == ""
	case object:
		if content, ok := value["content"]; ok {
			return t.hasTokens(content)
		}
		return t.hasTokens(slices.Collect(maps.Values(value)))
	case []any:
		return !slices.ContainsFunc(value, func(item any) bool { return !t.hasTokens(item) })
	}
	return value == nil
}
