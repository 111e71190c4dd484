package dataset

import (
	"fmt"
	"strings"
	"testing"
)

// Reading a table of numbers, one of words and a text: twice by Build, to fit and to
// code, and once by each worker.
func BenchmarkBuild(b *testing.B) {
	const rows = 20_000
	var numbers, words, messages strings.Builder
	numbers.WriteString("a,b,c,d,e,f,g,y\n")
	words.WriteString("a,b,c,d,y\n")
	messages.WriteString("text,kind\n")
	for i := range rows {
		x := float64(i*7919%rows) / 16
		fmt.Fprintf(&numbers, "%.3f,%.2f,%d,%g,%.5f,%d,%.1f,%.2f\n", x, -x/3, i, x, x/1e4, i%17, x, x*2)
		fmt.Fprintf(&words, "w%d,\"v, %d\",u%d,%d,%d\n", i%7, i%50, i%300, i%2, i%3)
		fmt.Fprintf(&messages, "\"The quick brown fox number %d doesn't jump over the %d lazy dogs, or does it?\",k%d\n", i%100, i%13, i%2)
	}
	prose := strings.Repeat("To be, or not to be, that is the question:\nWhether 'tis nobler in the mind to suffer\n", rows/20)
	category := func(names ...string) map[string]any {
		m := map[string]any{}
		for _, n := range names {
			m[n] = "category"
		}
		return m
	}
	for _, c := range []struct {
		name, data string
		section    map[string]any
	}{
		{"numbers", numbers.String(), map[string]any{"format": "csv", "target": "y"}},
		{"words", words.String(), map[string]any{"format": "csv", "target": "y", "columns": category("a", "b", "c", "y")}},
		{"messages", messages.String(), map[string]any{"format": "csv", "target": "kind", "columns": map[string]any{"text": "text", "kind": "category"}}},
		{"text", prose, map[string]any{"format": "text"}},
		{"text without spaces", strings.Repeat("GATTACA", rows), map[string]any{"format": "text"}},
		{"text by word", prose, map[string]any{"format": "text", "tokens": "word"}},
	} {
		b.Run(c.name, func(b *testing.B) {
			root := writeFiles(b, map[string][]byte{"t": []byte(c.data)})
			section := with(c.section, map[string]any{"train": "t"})
			b.SetBytes(int64(len(c.data)))
			for b.Loop() {
				build(b, section, root)
			}
		})
	}
}
