package dataset

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// readTagged returns the sentences of a file as word/tag, and the summary.
func readTagged(t *testing.T, file, content string, fields map[string]any) (string, *Summary, error) {
	t.Helper()
	model, _ := filepath.Abs("testdata/letters")
	spec := decodeSpec(t, with(map[string]any{"format": "tagged", "train": file,
		"tokenizers": []any{map[string]any{"input": TaggedInput, "model": model, "size": 40, "length": 16}}}, fields))
	root := writeFiles(t, map[string][]byte{file: []byte(content)})
	manifests, seen, err := Inspect(t.Context(), spec, root)
	if err != nil {
		return "", nil, err
	}
	all(t, open(t, spec, root, manifests.Train, ""))
	s, err := StreamSplit(spec, root, manifests.Train)
	if err != nil {
		t.Fatal(err)
	}
	var sentences []string
	err = s.Each(t.Context(), func(r *Record) error {
		var words []string
		for _, w := range r.Sentence.Words {
			words = append(words, w.Text+"/"+w.Tag)
		}
		sentences = append(sentences, strings.Join(words, " "))
		return nil
	})
	return strings.Join(sentences, " | "), seen, err
}

const conllU = "# newdoc\n# text = a b\n1-2\tab\t_\t_\t_\t_\t_\t_\t_\t_\n1\ta\t_\tDET\tDT\t_\t_\t_\t_\t_\n1.1\tx\t_\t_\t_\t_\t_\t_\t_\t_\n2\tb c\t_\tNOUN\tNN\t_\t_\t_\t_\t_\n\n" +
	"# sent_id = 2\n1\t#\t_\tSYM\tNN\t_\t_\t_\t_\t_\n"

func TestTaggedFiles(t *testing.T) {
	type fields = map[string]any
	const conll2003 = "-DOCSTART- -X- -X- O\n\neu NNP B-NP B-ORG\nrejects VBZ B-VP O\n\n# # I-NP O\n1 CD I-NP O\n"
	for _, c := range []struct {
		file, content string
		fields        fields
		want          string // the sentences, or a part of the error
	}{
		{"a.txt", conll2003, nil, "eu/B-ORG rejects/O | #/O 1/O"},
		{"a.txt", conll2003, fields{"target": "pos"}, "eu/NNP rejects/VBZ | #/# 1/CD"},
		{"a.txt", conll2003, fields{"target": "3"}, "eu/B-NP rejects/B-VP | #/I-NP 1/I-NP"},
		{"a.conll", "#a\tO\nb\tB-X\n\t\n#\tO\n", nil, "#a/O b/B-X | #/O"},
		{"a.conll", "# O\na B-X\n\n# id 1 x\nb O", nil, "#/O a/B-X | b/O"},
		{"a.tsv", "word\tO\ntokens\tB-X\n", nil, "word/O tokens/B-X"},
		{"a.conllu", conllU, nil, "a/DET b c/NOUN | #/SYM"},
		{"a.conllu", conllU, fields{"target": "xpos"}, "a/DT b c/NN | #/NN"},
		{"a.jsonl", `{"tokens": ["a", "NA"], "ner_tags": [1, -100]}` + "\n" + `{"tokens": ["b"], "ner_tags": [0]}`, fields{"tags": []any{"O", "B-X"}}, "a/B-X NA/ | b/O"},
		{"a.csv", "w,t\n\"['a', \"\"it's\"\"]\",\"['O', 'B-X']\"\nb c,O O\n", fields{"words": "w", "target": "t"}, "a/O it's/B-X | b/O c/O"},

		{"a.conll", "a O\nb c O\n", nil, `line 2: "b c O" has 3 columns, but the first word has 2`},
		{"a.conll", "a\nb\n", nil, "line 1: there is no tag column next to the word"},
		{"a.conll", "a O\n", fields{"target": "lemma"}, `has no column "lemma"`},
		{"a.conll", "\n", nil, "no tagged words"},
		{"a.conll", "a O\n\nb B-Y\n", fields{"tags": []any{"O", "B-X"}}, `line 3: the tag "B-Y" is unknown to the model, whose tags`},
		{"a.jsonl", `{"tokens": ["a"], "tags": ["O"]}` + "\n" + `{"tokens": ["a", "b"], "tags": ["O"]}`, nil, "line 2: the sentence has 2 words but 1 tag"},
		{"a.jsonl", `{"tokens": ["a"], "tags": [2]}`, fields{"tags": []any{"O", "B-X"}}, "the tag 2 is out of range"},
		{"a.jsonl", `{"tokens": [null], "tags": ["O"]}`, nil, `column "tokens" has the element null`},
		{"a.jsonl", `{"tokens": ["a"], "pos": ["O"]}`, nil, "has no column ner_tags or tags or labels"},
	} {
		if got, _, err := readTagged(t, c.file, c.content, c.fields); got != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%q gives %q, %v; want %q", c.content, got, err, c.want)
		}
	}
}

func TestTaggedWarnings(t *testing.T) {
	long := `{"tokens": ["abcdefgh", "", "ijklmnop", "q"], "tags": [0, 0, 1, 0]}`
	_, seen, err := readTagged(t, "a.jsonl", long, nil)
	if err != nil || seen.Train.Records != 2 {
		t.Fatal(seen, err)
	}
	if _, header, err := readTagged(t, "a.conll", "word tag\na B-X\n", nil); err != nil || !strings.Contains(fmt.Sprint(header.Warnings), `the tag "tag" does not follow`) {
		t.Errorf("a header gives %v, %v", header, err)
	}
	for _, want := range []string{"1 sentence of more than 16 tokens", "1 word for which the tokenizer", "numbers without names"} {
		if !strings.Contains(fmt.Sprint(seen.Warnings), want) {
			t.Errorf("no warning %q in %v", want, seen.Warnings)
		}
	}
}

// Sentences are the same in every way of writing them.
func TestRandomCoNLL(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	pick := func(all ...string) string { return all[rng.IntN(len(all))] }
	for range 100 {
		gap, end, middle := pick(" ", "\t", "  "), pick("\n", "\r\n", "\r", " \n"), pick("", "NN")
		file, want := pick("", "\ufeff", end, "-DOCSTART- -X- O"+end), []string{}
		for range 1 + rng.IntN(4) {
			var words []string
			file += pick("", "", "# id = 1"+end)
			for range 1 + rng.IntN(4) {
				word, tag := pick("a", "#", "#b", "\"", "é", "7", "NA", "a\u00a0b", "=", "["), pick("O", "B-X", "I-X")
				if len(want) == 0 && word == "#" { // before the columns are known, it begins a comment
					word = "#a"
				}
				file, words = file+word+gap+strings.Repeat(middle+gap, len(middle)/2)+tag+end, append(words, word+"/"+tag)
			}
			file, want = file+end+pick("", end, "-DOCSTART- O"+end+end), append(want, strings.Join(words, " "))
		}
		if got, _, err := readTagged(t, "a.conll", file, nil); got != strings.Join(want, " | ") {
			t.Fatalf("%q gives %q, %v", file, got, err)
		}
	}
}

func FuzzCoNLL(f *testing.F) {
	f.Add(conllU, "", true)
	f.Add("-DOCSTART- O\n\n# O\na B-X\r\n", "2", false)
	f.Add(`{"tokens": ["a"], "tags": [0]}`, "tags", false)
	f.Fuzz(func(t *testing.T, content, target string, named bool) {
		if sentences, _, err := readTagged(t, map[bool]string{true: "a.conll", false: "a.txt"}[named], content, map[string]any{"target": target}); err == nil && sentences == "" {
			t.Error("there are records without a sentence")
		}
	})
}

func TestTagsOfParquetHaveTheNamesOfItsMetadata(t *testing.T) {
	file, err := os.ReadFile("testdata/tables/huggingface/nested-00000-of-00001.parquet")
	if err != nil {
		t.Fatal(err)
	}
	got, _, err := readTagged(t, "a.parquet", string(file), map[string]any{"words": "tags"}) // the numbers serve as words
	if want := `1/B-PER 2/I-"PER" 0/O`; !strings.HasPrefix(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
