package tokenizer

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestWordsMatchPython(t *testing.T) {
	var cases []struct {
		Tokenizer string
		Words     []string
		IDs       []int32
		Origins   []int
	}
	text, err := os.ReadFile("testdata/words.json")
	check(t, err)
	check(t, json.Unmarshal(text, &cases))
	for _, c := range cases {
		if ids, origins := tiny(t, c.Tokenizer, nil).EncodeWords(c.Words); !slices.Equal(ids, c.IDs) || !slices.Equal(origins, c.Origins) {
			t.Errorf("%s: %q gives %v of %v, want %v of %v", c.Tokenizer, c.Words, ids, origins, c.IDs, c.Origins)
		}
	}
}

func TestSplitWordsKeepsTheTokensOfBERT(t *testing.T) {
	const text = " Jose\u0301's café\u00a0(東京) a😀b\xff, U.S.\n"
	var words []string
	for _, s := range SplitWords(text) {
		words = append(words, text[s.Start:s.End])
	}
	if got, want := strings.Join(words, "|"), "Jose\u0301|'|s|café|(|東|京|)|a😀b\xff|,|U|.|S|."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	bert := tiny(t, "bert", nil)
	if ids, _ := bert.EncodeWords(words); !slices.Equal(ids, bert.Encode(text, Options{}).IDs) {
		t.Errorf("the words have other tokens than the text: %v", ids)
	}
}
