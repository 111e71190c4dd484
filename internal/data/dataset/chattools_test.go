package dataset

import (
	"cmp"
	"compress/gzip"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// byAnswer returns each answer of the records with the tokens before it.
func byAnswer(records []chatRecord) (answers []chatRecord) {
	for _, r := range records {
		for end := 1; end <= len(r.Mask); end++ {
			if r.Mask[end-1] == '1' && (end == len(r.Mask) || r.Mask[end] == '0') {
				start := strings.LastIndexByte(r.Mask[:end], '0') + 1
				answers = append(answers, chatRecord{r.IDs[:end], strings.Repeat("0", start) + r.Mask[start:end]})
			}
		}
	}
	return answers
}

// untilEnd drops what TRL trains on behind the last special token, such as a line break. A model never generates it.
func untilEnd(tok *tokenizer.Tokenizer, r chatRecord) chatRecord {
	n := len(r.IDs)
	for n > 0 && !tok.IsSpecial(r.IDs[n-1]) {
		n--
	}
	return chatRecord{r.IDs[:n], r.Mask[:n]}
}

// LOCKSTEP_CHATS may name another result of testdata/chats/compare.py.
func TestAnswersOfOtherToolsEqualTRL(t *testing.T) {
	tier.Compute(t)
	f, err := os.Open(cmp.Or(os.Getenv("LOCKSTEP_CHATS"), "testdata/chats/tools.json.gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var cases []struct {
		Model, File string // paths are absolute unless they are of testdata
		Answers     []chatRecord
	}
	z, err := gzip.NewReader(f)
	if err == nil {
		err = json.NewDecoder(z).Decode(&cases)
	}
	if err != nil || len(cases) == 0 {
		t.Fatal(len(cases), err)
	}

	g := readChatGolden(t)
	for _, c := range cases {
		t.Run(filepath.Base(c.Model)+"/"+filepath.Base(c.File), func(t *testing.T) {
			if !filepath.IsAbs(c.File) {
				c.File = filepath.Join("testdata/chats", c.File)
			}
			content, err := os.ReadFile(c.File)
			if err != nil {
				t.Fatal(err)
			}
			d := tableData(t, filepath.Base(c.File), string(content), Language{Table: true})
			o, tok := d.spec.Options.(*Language), g.load(t, c.Model)
			o.Tokenizers[0].Tokenizer = shard.Tokenizer{Input: LanguageInput, Size: tok.VocabSize(), Length: 1 << 16, Loaded: tok}
			o.Rules = d.neededRules(t)

			got := byAnswer(d.sequences(t))
			if len(got) != len(c.Answers) {
				t.Fatalf("%d answers have a loss, and in TRL %d", len(got), len(c.Answers))
			}
			tokens := 0
			for i, want := range c.Answers {
				want = untilEnd(tok, want)
				tokens += strings.Count(want.Mask, "1")
				if !slices.Equal(got[i].IDs, want.IDs) || got[i].Mask != want.Mask {
					t.Errorf("answer %d:\n got %q\nwant %q", i, got[i].text(tok), want.text(tok))
				}
			}
			t.Logf("%d answers with %d tokens, by rules %d", len(got), tokens, o.Rules)
		})
	}
}

// text returns a record with one answer, which is in brackets.
func (r chatRecord) text(tok *tokenizer.Tokenizer) string {
	start := strings.LastIndexByte(r.Mask, '0') + 1
	return tok.Decode(r.IDs[:start], false) + "⟦" + tok.Decode(r.IDs[start:], false) + "⟧"
}
