package dataset

import (
	"strings"
	"testing"
)

func TestTextsOfTablesAreNotTrimmed(t *testing.T) {
	const lists = `{"q": " a\n", "p": ["b "], "n": [" c", " ", "d\n"]}`
	for _, c := range []struct {
		file, content string
		rules         int
		want          string
	}{
		{"a.jsonl", lists, 0, " a\nb " + " a\n c" + " a\nd\n"},
		{"a.jsonl", lists, 2, "ab" + "ac" + "ad"},
		{"a.csv", "q,p,n\r\n\" a\n\",b , c\r\n", 0, " a\nb " + " a\n c"},
		{"a.csv", "q | p | n\na | b | c\n", 0, "ab" + "ac"},
	} {
		d := newLanguageData(t, c.file, c.content, 8, "")
		tokenizers := []any{map[string]any{"input": "pair", "model": d.spec.Tokenizers()[0].Model, "size": 40, "length": 16}}
		section := map[string]any{"format": "csv", "train": c.file, "tokenizers": tokenizers, "negatives": []any{"n"}, "target": "y",
			"columns": map[string]any{"q": "text", "p": "text", "n": "text"}, "inputs": map[string]any{"pair": []any{"q", "p"}}}
		if c.rules != 0 {
			section["rules"] = c.rules
		}
		var err error
		if d.spec, err = Decode(section); err != nil {
			t.Fatal(err)
		}
		b, m, _ := d.batch(t)
		x, got := b.Inputs[0], ""
		for i := 0; i < len(x.I32); i += 2 { // each id has a type
			got += m.Fit.Tokenizers[0].Loaded.Decode(x.I32[i:i+1], false)
		}
		if got = strings.ReplaceAll(got, "^", ""); got != c.want {
			t.Errorf("%q by rules %d: the pairs are %q, want %q", c.content, c.rules, got, c.want)
		}
	}
}
