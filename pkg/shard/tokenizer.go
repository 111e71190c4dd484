package shard

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// Tokenizer describes a pretrained model's tokenizer, which encodes the texts of one named network input.
type Tokenizer struct {
	Input string `json:"input"`
	// SHA256 is the hex digest of the tokenizer's files.
	SHA256 string `json:"sha256"`
	// Size is the number of the model's token embeddings. Length is the maximum number of tokens in a record.
	Size   int `json:"size"`
	Length int `json:"length"`
	// Prompt is prepended to every text. In a pair of texts it is prepended only to the first.
	Prompt string `json:"prompt,omitempty"`
	// GivenPrompts holds prompts that users may have written into their texts. A text that begins with one of them does
	// not get Prompt. The field is set only for a published model that is used without training.
	GivenPrompts [2]string `json:"-"`
	// SkipPrompt means that pooling ignores the prompt. Unpooled is then the number of leading tokens to ignore.
	SkipPrompt bool `json:"skip_prompt,omitempty"`
	Unpooled   int  `json:"unpooled,omitempty"`
	// TruncateLeft means that a text of more than Length tokens loses its beginning, not its end.
	TruncateLeft bool `json:"truncate_left,omitempty"`
	// Loaded is the tokenizer itself. It is too large to be stored in a manifest, so it is nil after Decode. Workers
	// load it from the job's files, and a model file stores it in its metadata.
	Loaded *tokenizer.Tokenizer `json:"-"`
}

// WithPrompt returns a copy of the tokenizer description with a different prompt. The field Loaded must be set.
//
// If pooling skips the prompt, it also skips the special tokens that precede the prompt, as in sentence-transformers.
func (t Tokenizer) WithPrompt(prompt string) Tokenizer {
	t.Prompt, t.Unpooled = prompt, 0
	if t.SkipPrompt && prompt != "" {
		e := t.Loaded.Encode(prompt, tokenizer.Options{MaxLength: t.Length})
		t.Unpooled = len(e.IDs)
		if t.Unpooled > 0 && e.Sequences[t.Unpooled-1] < 0 {
			t.Unpooled--
		}
	}
	return t
}

// Prompted returns a text with the prompt before it.
func (t Tokenizer) Prompted(text string) string {
	for _, given := range t.GivenPrompts {
		if given != "" && strings.HasPrefix(text, given) {
			return text
		}
	}
	return t.Prompt + text
}

// CheckEmbeddings returns an error if the given token ids include a special token for which the model has no embedding.
func (t Tokenizer) CheckEmbeddings(ids []int32) error {
	for _, id := range ids {
		if int(id) >= t.Size {
			token, _ := t.Loaded.Token(id)
			return fmt.Errorf("has the special token %s, for which the model has no embedding; remove it", token)
		}
	}
	return nil
}

// TokenizerOf returns the pretrained tokenizer of a named input, or nil.
func (f Fit) TokenizerOf(input string) *Tokenizer {
	if i := slices.IndexFunc(f.Tokenizers, func(t Tokenizer) bool { return t.Input == input }); i >= 0 {
		return &f.Tokenizers[i]
	}
	if i := strings.LastIndex(input, itemMark); i > 0 {
		return f.TokenizerOf(input[:i])
	}
	return nil
}

// itemMark separates an input's name from an index, as in "name#1". An input that holds a list of texts uses such names
// for all texts after the first.
const itemMark = "#"

// metaKey returns the key of one of the tokenizer's files in the metadata of a model file.
func (t Tokenizer) metaKey(file string) string {
	return fmt.Sprintf("lockstep.tokenizer.%.12s.%s", t.SHA256, file)
}

// StoreTokenizers adds the files of the pretrained tokenizers to the metadata of a model file.
func (f Fit) StoreTokenizers(metadata map[string]string) error {
	for _, t := range f.Tokenizers {
		if t.Loaded == nil {
			return fmt.Errorf("the tokenizer of input %s is not loaded", t.Input)
		}
		for name, content := range t.Loaded.Files() {
			metadata[t.metaKey(name)] = content
		}
	}
	return nil
}

// restoreTokenizers loads the tokenizers that StoreTokenizers wrote to a model file's metadata, and sets their Loaded
// fields.
func (f Fit) restoreTokenizers(metadata map[string]string) (err error) {
	loaded := map[string]*tokenizer.Tokenizer{}
	for i, t := range f.Tokenizers {
		if loaded[t.SHA256] == nil {
			files := map[string]string{}
			for _, name := range append(tokenizer.OptionalFiles(), tokenizer.File) {
				if content, ok := metadata[t.metaKey(name)]; ok {
					files[name] = content
				}
			}
			if loaded[t.SHA256], err = tokenizer.FromFiles(files); err != nil {
				return fmt.Errorf("the tokenizer of input %s: %w", t.Input, err)
			}
		}
		f.Tokenizers[i].Loaded = loaded[t.SHA256]
	}
	return nil
}
