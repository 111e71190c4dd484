package tokenizer

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"
)

func allTiny(t testing.TB) (all []*Tokenizer) {
	for _, name := range slices.Sorted(maps.Keys(readGolden(t).Tiny)) {
		all = append(all, tiny(t, name, nil))
	}
	return all
}

// checkProperties checks what holds for every tokenizer and text.
func checkProperties(t *testing.T, tok *Tokenizer, s string) {
	e := tok.Encode(s, Options{})
	stream := tok.NewStream(false)
	for i, id := range e.IDs {
		if span := e.Spans[i]; id < 0 || int(id) >= tok.VocabSize() || span.Start > span.End || span.End > len(s) {
			t.Fatalf("%q: id %d at %v", s, id, span)
		}
		if part := stream.Next(id); !utf8.ValidString(part) {
			t.Fatalf("%q: the stream emits %q", s, part)
		}
	}
	short := tok.Encode(s, Options{MaxLength: 5, NoSpecialTokens: true})
	tok.EncodePair(s, s, Options{MaxLength: 1}) // no room for text must not panic
	if short.Truncated != (len(tok.tokenize(s)) > 5) {
		t.Fatalf("%q: truncated to %+v", s, short)
	}
}

func TestRandomTexts(t *testing.T) {
	random, hard := rand.New(rand.NewPCG(1, 2)), strings.Join(readGolden(t).Hard, "")
	all, lossless := allTiny(t), tiny(t, "gpt2", nil)
	for range 200 {
		at := random.IntN(len(hard) - 60)
		s := hard[at : at+random.IntN(60)] // often cuts a character in two
		for _, tok := range all {
			checkProperties(t, tok, s)
		}
		s = strings.NewReplacer("<", "", "é", "").Replace(strings.ToValidUTF8(s, "")) // no added tokens
		if got := lossless.Decode(lossless.Encode(s, Options{}).IDs, false); got != s {
			t.Errorf("%q comes back as %q", s, got)
		}
	}
}

func TestSpans(t *testing.T) {
	const s = "MY  Cárd, 中 <mask>"
	e := tiny(t, "bert", nil).Encode(s, Options{})
	var got []string
	for _, span := range e.Spans {
		got = append(got, s[span.Start:span.End])
	}
	if !slices.Equal(got, []string{"", "MY", "Cárd", ",", "中", " <mask>", ""}) || !slices.Equal(e.Sequences, []int{-1, 0, 0, 0, 0, 0, -1}) {
		t.Errorf("%q, %v", got, e.Sequences)
	}
}

func TestStreamHoldsBackIncompleteCharacters(t *testing.T) {
	tok := tiny(t, "gpt2", nil)
	ids := tok.Encode("𝄞", Options{}).IDs
	stream, got := tok.NewStream(true), []string{}
	for _, id := range append(ids, ids[0]) {
		got = append(got, stream.Next(id))
	}
	if got = append(got, stream.Flush()); !slices.Equal(got, []string{"", "", "", "𝄞", "", "\uFFFD"}) {
		t.Errorf("%q", got)
	}
}

func TestConcurrentUse(t *testing.T) {
	shared, lines := tiny(t, "qwen2", nil), readLines(t)[:200]
	var wg sync.WaitGroup
	for range 4 {
		own := tiny(t, "qwen2", nil)
		wg.Go(func() {
			for _, s := range lines {
				if !slices.Equal(shared.Encode(s, Options{}).IDs, own.Encode(s, Options{}).IDs) {
					t.Errorf("%q differs", s)
				}
			}
		})
	}
	wg.Wait()
}

const minimalModel = `"model": {"vocab": {"a": 0, "b": 1, "ab": 2}, "merges": ["a b"]}`

func TestRefusalsNameTheCause(t *testing.T) {
	for file, want := range map[string]string{
		`"normalizer": {"type": "Sequence", "normalizers": [{"type": "Nmt"}]}, ` + minimalModel:         `normalizer "Nmt"`,
		`"normalizer": {"type": "Precompiled", "precompiled_charsmap": "AAAA"}, ` + minimalModel:        "damaged",
		`"pre_tokenizer": {"type": "UnicodeScripts"}, ` + minimalModel:                                  `"UnicodeScripts"`,
		`"pre_tokenizer": {"type": "Split", "pattern": {"Regex": "\\w+"}}, ` + minimalModel:             `\w+`,
		`"post_processor": {"type": "Other"}, ` + minimalModel:                                          `post-processor "Other"`,
		`"post_processor": {"type": "BertProcessing", "cls": ["", 7], "sep": ["", 0]}, ` + minimalModel: "id 7",
		`"decoder": {"type": "CTC"}, ` + minimalModel:                                                   `decoder "CTC"`,
		`"model": {"type": "WordLevel"}`:                                                                `"WordLevel"`,
		`"model": {"vocab": {}, "merges": [], "dropout": 0.1}`:                                          "dropout",
		`"model": {"vocab": {"a": 0}, "merges": ["a a"]}`:                                               "merge",
		`"model": {"vocab": {"a": -1}, "merges": []}`:                                                   "negative",
		`"model": {"vocab": [["a", 0]], "unk_id": 1}`:                                                   "unk_id",
		``: `no "model" section`,
	} {
		if _, err := Parse([]byte("{" + file + "}")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func FuzzEncode(f *testing.F) {
	all := allTiny(f)
	for _, s := range readGolden(f).Hard[:20] {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		for _, tok := range all {
			checkProperties(t, tok, s)
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add(`{"pre_tokenizer": {"type": "ByteLevel"}, "decoder": {"type": "ByteLevel"}, `+minimalModel+`}`, "ab a")
	f.Add(`{"pre_tokenizer": {"type": "Metaspace", "replacement": "_"}, "model": {"vocab": [["a", -1], ["_a", 0]], "unk_id": 0}}`, "a é")
	f.Add(`{"added_tokens": [{"id": 2, "content": " ", "lstrip": true}], "normalizer": {"type": "Precompiled", "precompiled_charsmap": "BAAAAAAAAABhAA=="},
		"model": {"type": "WordPiece", "vocab": {"[UNK]": 0, "##a": 1}}}`, "a  b")
	f.Fuzz(func(t *testing.T, file, s string) {
		if tok, err := Parse([]byte(file)); err == nil {
			checkProperties(t, tok, s)
		}
	})
}

// BenchmarkEncode also has single long words, whose throughput must not fall with their length.
func BenchmarkEncode(b *testing.B) {
	for _, name := range []string{"bert", "qwen2", "xlmr"} {
		tok := tiny(b, name, nil)
		for kind, texts := range map[string][]string{
			"lines": readLines(b), "word-10k": {strings.Repeat("card", 2500)}, "word-1M": {strings.Repeat("card", 250000)},
		} {
			b.Run(name+"/"+kind, func(b *testing.B) {
				b.SetBytes(int64(len(strings.Join(texts, ""))))
				for b.Loop() {
					for _, s := range texts {
						tok.Encode(s, Options{})
					}
				}
			})
		}
	}
}
