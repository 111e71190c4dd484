package encoder

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func TestVocabularyOfShortAndLongTokens(t *testing.T) {
	f := TextFitter{Splitter: Splitter{Version: NewestSplitter}, Size: 7}
	for _, text := range []string{"b ab é a \xff b", "é b ab é \xff b z"} {
		if err := f.Add(Value{Text: text}); err != nil {
			t.Fatal(err)
		}
	}
	var fit shard.Fit
	f.Fit(nil, &fit)
	if diff := cmp.Diff([]string{"<pad>", "<unknown>", "b", "é", "ab", "\xff", "a"}, fit.Vocabulary); diff != "" {
		t.Fatal(diff)
	}
	v := NewVocabulary(f.Splitter, fit.Vocabulary)
	want := map[string]int32{"b": 2, "é": 3, "ab": 4, "\xff": 5, "a": 6, "z": UnknownToken, "ba": UnknownToken, "": UnknownToken, "<pad>": UnknownToken}
	for token, id := range want {
		if got := v.ID(token); got != id {
			t.Errorf("%q has the id %d, want %d", token, got, id)
		}
	}
}
