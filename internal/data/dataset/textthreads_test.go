package dataset

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// The text has many runs, and more different words than a thread counts by itself.
func TestWindowsOfALongText(t *testing.T) {
	var words []string
	for i := range 150_000 {
		words = append(words, fmt.Sprint("rare", i), fmt.Sprint("w", i*i%7))
	}
	root := writeFiles(t, map[string][]byte{"t": []byte(strings.Join(words, " "))})

	for threads, stride := range map[int]int{1: 30_001, 3: 7} {
		spec := decodeSpec(t, map[string]any{"format": "text", "train": "t", "tokens": "word", "vocabulary": 6, "length": 10, "stride": stride})
		spec.Decoding.Threads = threads
		m, _, err := Build(t.Context(), spec, root)
		if err != nil {
			t.Fatal(err)
		}
		if want := []string{"w1", "w2", "w4", "w0"}; !slices.Equal(m.Fit.Vocabulary[2:], want) {
			t.Fatalf("%d threads: the vocabulary is %v, want %v", threads, m.Fit.Vocabulary, want)
		}

		var want []int32
		for at := 0; at+10 < len(words); at += stride {
			for _, word := range words[at : at+10] {
				want = append(want, int32(max(slices.Index(m.Fit.Vocabulary, word), 1)))
			}
		}
		if got := all(t, open(t, spec, root, m, "")).Inputs[0].I32; !slices.Equal(got, want) {
			t.Errorf("%d threads: the %d tokens differ from the %d of the text", threads, len(got), len(want))
		}
	}
}

func TestThreadsKeepTheOrderOfDocuments(t *testing.T) {
	var lines, want []string
	for i := range 2000 {
		text := string([]byte{'a' + byte(i%13), 'a' + byte(i/13%13), 'a' + byte(i/169)})
		lines, want = append(lines, fmt.Sprintf(`{"text": %q}`, text)), append(want, "^["+text+"$]")
	}
	data := func() languageData {
		d := newLanguageData(t, "a.jsonl", strings.Join(lines, "\n"), 8, "")
		d.spec.Decoding.Threads = 4
		return d
	}
	if got, _, _ := data().records(t); !slices.Equal(got, want) {
		t.Errorf("the records begin with %v, want %v", got[:3], want[:3])
	}

	lines[699], lines[900], lines[901] = "{", "[]", "\xff"
	d := data()
	if _, err := BuildAll(t.Context(), d.spec, d.root); err == nil || !strings.Contains(err.Error(), "a.jsonl: line 700: ") {
		t.Errorf("got %v, want the error of the first bad line", err)
	}
}
