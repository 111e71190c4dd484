package tokenizer_test

import (
	"slices"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

const (
	uncasedFile = `{"normalizer": {"type": "BertNormalizer", "lowercase": true, "handle_chinese_chars": true}, "pre_tokenizer": {"type": "BertPreTokenizer"},
		"model": {"type": "WordPiece", "unk_token": "?", "continuing_subword_prefix": "##", "max_input_chars_per_word": 9, "vocab": {"?": 0, "e": 1, "é": 2, "É": 3}}}`
	byteFile = `{"pre_tokenizer": {"type": "ByteLevel", "add_prefix_space": false}, "model": {"type": "BPE", "vocab": {"Ġ": 0, "e": 1}, "merges": []}}`
)

func loadWith(file, config string) (*tokenizer.Tokenizer, error) {
	return tokenizer.Load(fstest.MapFS{tokenizer.File: {Data: []byte(file)}, "tokenizer_config.json": {Data: []byte(config)}})
}

func TestConfigOverridesTheFileAsInTransformers(t *testing.T) {
	for _, c := range []struct {
		file, config, text string
		want               []int32
		changed            bool
	}{
		{uncasedFile, `{"tokenizer_class": "BertTokenizer", "do_lower_case": true, "strip_accents": null}`, "É", []int32{1}, false},
		{uncasedFile, `{"do_lower_case": false}`, "É", []int32{3}, true},
		{uncasedFile, `{"tokenizer_class": "DistilBertTokenizerFast", "strip_accents": false}`, "É", []int32{2}, true},
		{uncasedFile, `{"tokenizer_class": "PreTrainedTokenizerFast", "do_lower_case": false}`, "É", []int32{1}, false},
		{byteFile, `{"tokenizer_class": "GPT2Tokenizer"}`, "e", []int32{1}, false},
		{byteFile, `{"tokenizer_class": "RobertaTokenizer", "add_prefix_space": true}`, "e", []int32{0, 1}, true},
	} {
		loaded, err := loadWith(c.file, c.config)
		if err != nil {
			t.Fatal(c.config, err)
		}
		restored, err := tokenizer.FromFiles(loaded.Files())
		if err != nil {
			t.Fatal(c.config, err)
		}
		if got := restored.Encode(c.text, tokenizer.Options{}).IDs; !slices.Equal(got, c.want) || len(loaded.Unapplied()) > 0 {
			t.Errorf("%s: %v without %v, want %v", c.config, got, loaded.Unapplied(), c.want)
		}
		if changed := loaded.Files()[tokenizer.File] != c.file; changed != c.changed { // jobs name the digest
			t.Errorf("%s: the file has changed: %v", c.config, changed)
		}
	}
}

func TestSettingsThatChangeNoToken(t *testing.T) {
	const file = `{"pre_tokenizer": {"type": "Sequence", "pretokenizers": [{"type": "Split", "pattern": {"Regex": "[a-z]+"}, "behavior": "Isolated"}]},
		"model": {"type": "BPE", "vocab": {"e": 0}, "merges": []}}`
	for config, unapplied := range map[string]int{`{"response_schema": {"type": "object"}, "pretokenize_regex": "[a-z]+"}`: 0, `{"pretokenize_regex": "[a-z]"}`: 1} {
		if loaded, err := loadWith(file, config); err != nil || len(loaded.Unapplied()) != unapplied {
			t.Errorf("%s: %v; want %d settings that are not applied", config, err, unapplied)
		}
	}
}

// A model file holds the files that its model was trained with.
func TestStoredFilesAreNotOverridden(t *testing.T) {
	stored, err := tokenizer.FromFiles(map[string]string{tokenizer.File: uncasedFile, "tokenizer_config.json": `{"do_lower_case": false}`})
	if err != nil || !slices.Equal(stored.Encode("É", tokenizer.Options{}).IDs, []int32{1}) {
		t.Errorf("the text is not in lower case: %v", err)
	}
}

func FuzzSettings(f *testing.F) {
	f.Add(`{"do_lower_case": [], "strip_accents": {}, "add_prefix_space": [1], "added_tokens_decoder": {"0": {"content": "e"}}, "truncation_side": "left"}`)
	f.Fuzz(func(_ *testing.T, config string) {
		for _, file := range []string{uncasedFile, byteFile} {
			if loaded, err := loadWith(file, config); err == nil {
				loaded.Unapplied()
				loaded.Encode("e e e", tokenizer.Options{MaxLength: 2, TruncateLeft: loaded.TruncatesLeft()})
			}
		}
	})
}

func TestCacheBuildsAgainOnlyAfterAChange(t *testing.T) {
	var cache tokenizer.Cache
	load := func(config string) *tokenizer.Tokenizer {
		loaded, err := cache.Load(fstest.MapFS{tokenizer.File: {Data: []byte(uncasedFile)}, "tokenizer_config.json": {Data: []byte(config)}})
		if err != nil {
			t.Fatal(err)
		}
		return loaded
	}
	if first := load(`{}`); load(`{}`) != first {
		t.Error("the same files were built twice")
	}
	if got := load(`{"do_lower_case": false}`).Encode("É", tokenizer.Options{}).IDs; !slices.Equal(got, []int32{3}) {
		t.Errorf("after a change of the configuration, got the tokens %v; want [3]", got)
	}
}
