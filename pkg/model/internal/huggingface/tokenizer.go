package huggingface

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// genericTokenizer is the only tokenizer class of transformers that follows tokenizer.json exactly, as training does. A
// class such as GPT2Tokenizer takes only the vocabulary from that file, and applies its own rules for the rest. An
// export therefore selects this class, and spells out the settings that the original class would imply.
const genericTokenizer = "PreTrainedTokenizerFast"

// tokenizerFile is the content of tokenizer.json, by section.
type tokenizerFile map[string]json.RawMessage

// addTokenizer adds tokenizer files with which AutoTokenizer produces the same token IDs as training. Where that is
// impossible, it adds a note. It returns the contents of tokenizer_config.json, which the caller may still modify.
func (e *export) addTokenizer(t *tokenizer.Tokenizer) (settings object, err error) {
	files := t.Files()
	for name, content := range files {
		e.addText(name, content)
	}
	var file tokenizerFile
	if err := json.Unmarshal([]byte(files[tokenizer.File]), &file); err != nil {
		return nil, fmt.Errorf("%s: %w", tokenizer.File, err)
	}
	if settings, err = e.editJSON(tokenizerConfig, files[tokenizerConfig]); err != nil {
		return nil, err
	}
	if class, _ := settings["tokenizer_class"].(string); settings["padding_side"] == nil && (strings.HasPrefix(class, "Llama") || strings.HasPrefix(class, "Gemma")) {
		settings["padding_side"] = "left"
	}
	for _, key := range []string{"auto_map", "split_special_tokens", "fix_mistral_regex", "add_prefix_space", "from_slow"} {
		delete(settings, key)
	}
	settings["tokenizer_class"], settings["model_input_names"] = genericTokenizer, e.inputNames()
	e.cleanPostProcessor(file)
	if e.entry.PerToken && file.section("pre_tokenizer")["type"] == "ByteLevel" {
		e.spaceWords(file)
	}
	// Repeat add_prefix_space in tokenizer_config.json, because transformers 4 overrides tokenizer.json with that
	// value.
	if space, ok := file.section("pre_tokenizer")["add_prefix_space"]; ok {
		settings["add_prefix_space"] = space
	}
	nameTokens(t, settings)
	e.listAddedTokens(file, settings)
	e.checkForcedClass(file)
	return settings, nil
}

// section returns a top-level section of tokenizer.json, such as "normalizer", or nil if it is absent.
func (f tokenizerFile) section(name string) (fields object) {
	_ = json.Unmarshal(f[name], &fields) // Ignore the error: the section may be absent.
	return fields
}

func (e *export) inputNames() []string {
	if slices.ContainsFunc(e.net.Layers, func(l nn.Node) bool { return l.Kind == "token_types" && l.Fields["types"] != 1 }) {
		return []string{"input_ids", "token_type_ids", "attention_mask"}
	}
	return []string{"input_ids", "attention_mask"}
}

// cleanPostProcessor removes RoBERTa's fields from a BERT post-processor, which has them if the tokenizer was converted
// from vocab.txt. The tokenizers library picks the processor by its fields and not by its type, so it would format text
// pairs in RoBERTa's way.
func (e *export) cleanPostProcessor(file tokenizerFile) {
	if fields := file.section("post_processor"); fields["type"] == "BertProcessing" && fields["trim_offsets"] != nil {
		// Marshaling cannot fail, because the values were parsed from JSON.
		file["post_processor"], _ = json.Marshal(object{"type": fields["type"], "cls": fields["cls"], "sep": fields["sep"]})
		e.addJSON(tokenizer.File, file)
	}
}

// spaceWords configures a byte-level tokenizer to put a space before each word, as Tokenizer.EncodeWords does in
// training.
func (e *export) spaceWords(file tokenizerFile) {
	// The post-processor needs the setting too, to trim that space from the offsets.
	for _, name := range []string{"pre_tokenizer", "post_processor"} {
		if fields := file.section(name); fields["add_prefix_space"] != nil {
			fields["add_prefix_space"] = true
			file[name], _ = json.Marshal(fields) // Marshaling cannot fail, because the values were parsed from JSON.
		}
	}
	e.addJSON(tokenizer.File, file)
	e.notes = append(e.notes, "the model was trained on words, so give the tokenizer a list of words with is_split_into_words=True; "+
		"if you pass a whole text, punctuation gets different token ids")
}

// nameTokens adds missing special tokens, such as "eos_token", to the settings of tokenizer_config.json. They are
// otherwise defined only in special_tokens_map.json, or implied by the original tokenizer class.
func nameTokens(t *tokenizer.Tokenizer, settings object) {
	var named object
	_ = json.Unmarshal([]byte(t.Files()["special_tokens_map.json"]), &named) // Ignore the error: the file may be absent.
	for key, value := range named {
		if token, ok := value.(object); ok && token["content"] != nil {
			value = token["content"]
		}
		if settings[key] == nil && strings.HasSuffix(key, "_token") {
			settings[key] = value
		}
	}
	special := func(spellings ...string) int32 {
		for _, token := range spellings {
			if id, ok := t.ID(token); ok && t.IsSpecial(id) {
				return id
			}
		}
		return -1
	}
	s := t.Special()
	roles := map[string]int32{"bos_token": s.BOS, "eos_token": s.EOS, "pad_token": s.Pad, "unk_token": s.Unknown, "mask_token": s.Mask}
	if s.Mask >= 0 {
		roles["cls_token"], roles["sep_token"] = special("[CLS]", "<s>"), special("[SEP]", "</s>")
	}
	for key, id := range roles {
		if token, ok := t.Token(id); ok && settings[key] == nil {
			settings[key] = token
		}
	}
}

// listAddedTokens makes the added tokens in tokenizer_config.json exactly those of tokenizer.json. It adds a note if
// the configuration mentions any other special token. transformers would register such a token too and match it inside
// texts, unlike training.
func (e *export) listAddedTokens(file tokenizerFile, settings object) {
	var added []object
	_ = json.Unmarshal(file["added_tokens"], &added) // Ignore the error: the file may have no added tokens.
	byID, known := object{}, map[any]bool{nil: true, "": true}
	for _, token := range added {
		id, _ := token["id"].(float64)
		delete(token, "id")
		byID[fmt.Sprint(int(id))], known[token["content"]] = token, true
	}
	settings["added_tokens_decoder"] = byID
	var others []string
	for key, value := range settings {
		if strings.HasSuffix(key, "_token") || strings.HasSuffix(key, "_special_tokens") {
			others = append(others, slices.DeleteFunc(tokensIn(value), func(token string) bool { return known[token] })...)
		}
	}
	slices.Sort(others)
	if len(others) > 0 {
		e.notes = append(e.notes, fmt.Sprintf("AutoTokenizer gives different token ids than in training for texts that contain %q, "+
			"which %s names but %s does not list as added tokens",
			slices.Compact(others), tokenizerConfig, tokenizer.File))
	}
}

// tokensIn returns the tokens in the value of a tokenizer setting. The value is a string, an object with a "content"
// key, or a list or object of such values.
func tokensIn(value any) (tokens []string) {
	switch value := value.(type) {
	case string:
		return []string{value}
	case object:
		if content, ok := value["content"]; ok {
			return tokensIn(content)
		}
		return tokensIn(slices.Collect(maps.Values(value)))
	case []any:
		for _, item := range value {
			tokens = append(tokens, tokensIn(item)...)
		}
	}
	return tokens
}

// checkForcedClass adds a note if transformers 5 would tokenize differently from training. For the model types qwen2
// and qwen3_5, that version always uses Qwen's tokenizer class, regardless of the class that the folder specifies.
func (e *export) checkForcedClass(file tokenizerFile) {
	const qwen = `(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?%s+|\p{N}| ?[^\s%s\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+`
	kind, _ := e.config["model_type"].(string)
	pattern := map[string]string{"qwen2": fmt.Sprintf(qwen, `\p{L}`, `\p{L}`), "qwen3_5": fmt.Sprintf(qwen, `[\p{L}\p{M}]`, `\p{L}\p{M}`)}[kind]
	var pre struct {
		Steps []struct {
			Type    string
			Pattern struct{ Regex string }
			Spaced  bool `json:"add_prefix_space"`
		} `json:"pretokenizers"`
	}
	_ = json.Unmarshal(file["pre_tokenizer"], &pre) // Ignore the error: other kinds of pre-tokenizer leave Steps empty.
	same := file.section("normalizer")["type"] == "NFC" && len(pre.Steps) == 2 && pre.Steps[0].Pattern.Regex == pattern && pre.Steps[1].Type == "ByteLevel" && !pre.Steps[1].Spaced
	if pattern != "" && !same && !e.Adapter { // An adapter is not affected, because it has no config.json with a model type.
		e.notes = append(e.notes, fmt.Sprintf("AutoTokenizer of transformers 5 splits the texts of every %s model by Qwen's rules, "+
			"which give different token ids than in training; load the tokenizer with %s.from_pretrained", kind, genericTokenizer))
	}
}
