package dataset

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/unicode/norm"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/testing/records"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// cut returns the tokens of a text.
func cut(t Tokens, text string) string {
	var got []string
	core.TokenSplitter(t).Each(text, func(tok string) bool { got = append(got, tok); return true })
	return strings.Join(got, "|")
}

func TestTokens(t *testing.T) {
	words, chars, lower := Tokens{By: "word"}, Tokens{By: "char"}, Tokens{By: "word", Lower: true}
	first := Tokens{By: "word", Version: encoder.FirstSplitter}
	for _, c := range []struct {
		tokens Tokens
		text   string
		want   string
	}{
		{lower, "Don't  stop, É2 ok!", "don't|stop|,|é2|ok|!"},
		{words, "", ""},
		{chars, "aé b", "a|é| |b"},
		{words, "\xff", "\xff"},
		{words, "अच्छी फिल्म", "अच्छी|फिल्म"},
		{words, "tre\u0300s ge\u0302ne\u0301", "très|gêné"},
		{words, "don’t ‘go’ to the dogs’", "don't|‘|go|’|to|the|dogs|’"},
		{words, "Donau\u00addampf", "Donaudampf"},
		{words, "می\u200cخواهم بروم", "می\u200cخواهم|بروم"},
		{words, "👨‍🔬👍🏽 ok❤️ 🇩🇪🇫🇷!", "👨‍🔬|👍🏽|ok|❤️|🇩🇪|🇫🇷|!"},
		{words, "東京タワーへ行く", "東|京|タワー|へ|行|く"},
		{words, "ที่นี่ดี", "ที่|นี่|ดี"},
		{words, "좋은 영화", "좋은|영화"},
		{chars, "cafe\u0301 👍🏽\n", "c|a|f|é| |👍🏽|\n"},
		{lower, "İstanbul", "istanbul"},
		{first, "don’t 👍🏽 tre\u0300s", "don|’|t|👍|🏽|tre|\u0300|s"},
	} {
		if got := cut(c.tokens, c.text); got != c.want {
			t.Errorf("%q by %s: %q, want %q", c.text, c.tokens.By, got, c.want)
		}
	}
}

// Old jobs keep their tokens wherever the first rules were right: in ASCII always.
func TestTokensOfTheFirstVersion(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	for range 20_000 {
		text := make([]byte, random.IntN(20))
		for i := range text {
			text[i] = byte(random.IntN(128))
		}
		old := Tokens{By: []string{"word", "char"}[random.IntN(2)], Lower: random.IntN(2) == 0, Version: encoder.FirstSplitter}
		now := old
		now.Version = encoder.NewestSplitter
		if was, is := cut(old, string(text)), cut(now, string(text)); was != is {
			t.Fatalf("%q was cut into %q, now into %q", text, was, is)
		}
	}
}

// decoded returns the words of tokens.
func spelled(m *shard.Manifest, tokens []int32) string {
	words := make([]string, len(tokens))
	for i, tok := range tokens {
		words[i] = m.Fit.Vocabulary[tok]
	}
	return strings.Join(words, " ")
}

func TestCSVText(t *testing.T) {
	root := writeFiles(t, map[string][]byte{
		"train.csv": []byte("text,kind\nthe cat sat,animal\n\"The dog, the cat\",animal\npay the bill,bank\n"),
		"test.csv":  []byte("text,kind\nthe cow sat on the cat,animal\n"),
	})
	section := map[string]any{"format": "csv", "train": "train.csv", "test": "test.csv", "target": "kind",
		"columns": map[string]any{"text": "text", "kind": "category"}, "length": 5, "vocabulary": 6}
	spec, m, test := build(t, section, root)
	want := records.Input(nn.Value{Shape: []int{5}, Tokens: 6, Padding: record.PaddedTokens(5)}, nn.Target{Kind: nn.TargetClass, Classes: 2, Names: []string{"animal", "bank"}})
	if diff := cmp.Diff(want, described(m)); diff != "" {
		t.Errorf("input (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"<pad>", "<unknown>", "the", "cat", ",", "bill"}, m.Fit.Vocabulary); diff != "" {
		t.Errorf("vocabulary (-want +got):\n%s", diff)
	}
	b := all(t, open(t, spec, root, m, ""))
	if got := spelled(m, b.Inputs[0].I32[:10]); got != "the cat <unknown> <pad> <pad> the <unknown> , the cat" {
		t.Errorf("training tokens: %s", got)
	}
	if !slices.Equal(b.Targets[0].I32, []int32{0, 0, 1}) {
		t.Errorf("classes %v", b.Targets[0].I32)
	}
	if got := spelled(m, all(t, open(t, spec, root, test, "")).Inputs[0].I32); got != "the <unknown> <unknown> <unknown> the" {
		t.Errorf("test tokens: %s", got)
	}
}

func TestCSVIds(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"r.csv": []byte("user,film,stars,when\n7,100,4,1\n10,100,2,1\n7,30,5,1\n"),
		"s.csv": []byte("user,film,stars,when\n10,30,3,1\n8,100,3,1\n")})
	section := map[string]any{"format": "csv", "train": "r.csv", "test": "s.csv", "target": "stars", "unknown": "zero", "weight": "when",
		"columns": map[string]any{"user": "id", "film": "id"}, "normalise_target": "none"}
	spec, m, test := build(t, section, root)
	want := records.Input(nn.Value{Shape: []int{2}, Tokens: 5}, nn.Target{Kind: nn.TargetValue, Scale: 1, Low: 2, High: 5})
	if diff := cmp.Diff(want, described(m)); diff != "" {
		t.Errorf("input (-want +got):\n%s", diff)
	}
	b := all(t, open(t, spec, root, m, ""))
	if diff := cmp.Diff([]int32{1, 4, 2, 4, 1, 3}, b.Inputs[0].I32); diff != "" {
		t.Errorf("tokens (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]float32{1, 1, 1}, b.Weights); diff != "" {
		t.Errorf("weights (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]int32{2, 3, 0, 4}, all(t, open(t, spec, root, test, "")).Inputs[0].I32); diff != "" {
		t.Errorf("test tokens (-want +got):\n%s", diff)
	}
}

func TestTextFormat(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.txt": []byte("\xef\xbb\xbfabcabcabé"), "w.gz": packed([]byte("One two. One three!\n"))})
	chars := map[string]any{"format": "text", "train": "t.txt", "length": 3}
	spec, m, _ := build(t, chars, root)
	want := records.Input(nn.Value{Shape: []int{3}, Tokens: 6}, nn.Target{Kind: nn.TargetClass, Classes: 6, Shape: []int{3}})
	if diff := cmp.Diff(want, described(m)); diff != "" {
		t.Errorf("input (-want +got):\n%s", diff)
	}
	b := all(t, open(t, spec, root, m, ""))
	if got := spelled(m, b.Inputs[0].I32); got != "a b c a b c" {
		t.Errorf("inputs %s", got)
	}
	if got := spelled(m, b.Targets[0].I32); got != "b c a b c a" {
		t.Errorf("targets %s", got)
	}
	for stride, want := range map[int]string{1: "a b c b c a c a b a b c b c a c a b", 4: "a b c b c a", 7: "a b c"} {
		spec, m, _ := build(t, with(chars, map[string]any{"stride": stride}), root)
		if got := spelled(m, all(t, open(t, spec, root, m, "")).Inputs[0].I32); got != want {
			t.Errorf("stride %d: %s, want %s", stride, got, want)
		}
	}
	spec, train, test := build(t, with(chars, map[string]any{"length": 1, "test": map[string]any{"fraction": 0.34}}), root)
	if got := spelled(train, all(t, open(t, spec, root, train, "")).Targets[0].I32); got != "b c a b c" {
		t.Errorf("training targets %s", got)
	}
	if got := spelled(test, all(t, open(t, spec, root, test, "")).Targets[0].I32); got != "b <unknown>" {
		t.Errorf("test targets %s", got)
	}
	spec, m, _ = build(t, map[string]any{"format": "text", "train": "w.gz", "tokens": "word", "lower": true, "length": 5}, root)
	if got := spelled(m, all(t, open(t, spec, root, m, "")).Targets[0].I32); got != "two . one three !" {
		t.Errorf("words %s", got)
	}
}

func TestSeries(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"s.csv": []byte("date,rain,temp\na,0,1\nb,1,2\nc,0,3\nd,1,4\ne,0,5\nf,1,6\n")})
	section := map[string]any{"format": "series", "train": "s.csv", "target": "temp", "window": 2, "normalise": "none", "normalise_target": "none",
		"columns": map[string]any{"date": "ignore"}}
	spec, m, _ := build(t, section, root)
	want := records.Input(nn.Value{Shape: []int{2, 2}}, nn.Target{Kind: nn.TargetValue, Scale: 1, Low: 1, High: 6})
	if diff := cmp.Diff(want, described(m)); diff != "" {
		t.Errorf("input (-want +got):\n%s", diff)
	}
	b := all(t, open(t, spec, root, m, ""))
	if diff := cmp.Diff([]float32{0, 1, 1, 2, 1, 2, 0, 3, 0, 3, 1, 4, 1, 4, 0, 5}, b.Inputs[0].F32); diff != "" {
		t.Errorf("X (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]float32{3, 4, 5, 6}, b.Targets[0].F32); diff != "" {
		t.Errorf("Y (-want +got):\n%s", diff)
	}
	far := with(section, map[string]any{"horizon": 3, "test": map[string]any{"fraction": 0.5}, "window": 1})
	if _, _, err := Build(t.Context(), decodeSpec(t, far), root); err == nil || !strings.Contains(err.Error(), "window 1 and horizon 3 need 4 rows") {
		t.Errorf("a training set shorter than its windows: %v", err)
	}
	spec, m, test := build(t, with(far, map[string]any{"horizon": 1}), root)
	if diff := cmp.Diff([]float32{2, 3}, all(t, open(t, spec, root, m, "")).Targets[0].F32); diff != "" {
		t.Errorf("training Y (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]float32{4, 5, 6}, all(t, open(t, spec, root, test, "")).Targets[0].F32); diff != "" {
		t.Errorf("test Y (-want +got):\n%s", diff)
	}
}

// However a text is saved, a language model learns the same; one that was trained by an
// earlier version is still applied by its rules.
func TestTextAsSaved(t *testing.T) {
	const text = "être ou\nne pas être\n– c’est là\nla question\n"
	encode := func(e encoding.Encoding) string {
		s, err := e.NewEncoder().String(text)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	section := map[string]any{"format": "text", "train": "t", "length": 4, "test": map[string]any{"fraction": 0.3}}
	var want [2]string
	for _, c := range []struct{ name, file string }{
		{"as it is", text},
		{"byte-order mark", "\ufeff" + text},
		{"Windows line ends", strings.ReplaceAll(text, "\n", "\r\n")},
		{"old Mac line ends", strings.ReplaceAll(text, "\n", "\r")},
		{"decomposed accents", norm.NFD.String(text)},
		{"UTF-16", encode(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM))},
		{"windows-1252", encode(charmap.Windows1252)},
	} {
		root := writeFiles(t, map[string][]byte{"t": []byte(c.file)})
		_, train, test := build(t, section, root)
		if got := [2]string{train.Digest(), test.Digest()}; c.name == "as it is" {
			want = got
		} else if got != want {
			t.Errorf("%s: other records", c.name)
		}
	}
	old := map[string][]byte{"t": []byte("a\r\nb\r\n")}
	root := writeFiles(t, old)
	spec, m, _ := build(t, map[string]any{"format": "text", "train": "t", "length": 5, "tokenizer": 1}, root)
	if m.Fit.Tokenizer != 1 {
		t.Errorf("tokenizer %d in the fit, want 1", m.Fit.Tokenizer)
	}
	m.Fit.Tokenizer = 0 // as the first version left it
	spec.Options.(*Text).Version = encoder.NewestSplitter
	if got := spelled(m, all(t, open(t, spec, root, m, "")).Targets[0].I32); got != "\r \n b \r \n" {
		t.Errorf("read by the first rules: %q", got)
	}
}

func TestPartOfATextEqualsAFileWithThatPart(t *testing.T) {
	text := []rune(strings.Repeat("déjà vu, 東京\n", 10))
	for _, take := range []int{61, len(text) - 5, 1000} {
		root := writeFiles(t, map[string][]byte{"all": []byte(string(text)), "part": []byte(string(text[5:min(5+take, len(text))]))})
		read := func(train any) (tokens []string) {
			spec, first, last := build(t, map[string]any{"format": "text", "length": 1, "train": train, "test": map[string]any{"fraction": 0.4}}, root)
			for _, m := range []*shard.Manifest{first, last} {
				tokens = append(tokens, spelled(m, all(t, open(t, spec, root, m, "")).Targets[0].I32))
			}
			return tokens
		}
		if diff := cmp.Diff(read("part"), read(map[string]any{"path": "all", "skip": 5, "take": take})); diff != "" {
			t.Errorf("take %d (-want +got):\n%s", take, diff)
		}
	}
}
