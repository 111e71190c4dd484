package tokenizer

import (
	"slices"
	"testing"
)

func TestTokensFollowUnicode15(t *testing.T) {
	bert, err := Parse([]byte(`{"normalizer": {"type": "BertNormalizer", "lowercase": true}, "pre_tokenizer": {"type": "BertPreTokenizer"},
		"model": {"type": "WordPiece", "unk_token": "?", "continuing_subword_prefix": "##", "max_input_chars_per_word": 100,
		"vocab": {"?": 0, "a": 1, "b": 2, "##b": 3, "ɤ": 4}}}`))
	if err != nil {
		t.Fatal(err)
	}

	for text, want := range map[string][]int32{
		"a\u0301b": {1, 3}, // a mark
		"a\u0897b": {0},    // later a mark
		"a\u1b4eb": {0},    // later punctuation
		"\ua7cb":   {0},    // later the upper case of ɤ
	} {
		if got := bert.Encode(text, Options{}).IDs; !slices.Equal(got, want) {
			t.Errorf("%+q has the tokens %v, want %v", text, got, want)
		}
	}
}
