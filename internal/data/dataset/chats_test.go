package dataset

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// chatRecord is a sequence with a 1 in its mask for each token that has a loss.
type chatRecord struct {
	IDs  []int32
	Mask string
}

// chatGolden is what testdata/chats/golden.py writes.
type chatGolden struct {
	Tokenizer json.RawMessage
	Templates map[string]struct {
		Config json.RawMessage
		Files  map[string][]chatRecord
	}
}

func chatFile(t testing.TB, name string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("testdata/chats", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func readChatGolden(t testing.TB) (g chatGolden) {
	t.Helper()
	z, err := gzip.NewReader(strings.NewReader(chatFile(t, "golden.json.gz")))
	if err == nil {
		err = json.NewDecoder(z).Decode(&g)
	}
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// load returns the tiny tokenizer with a published template, or the tokenizer of a folder with an absolute path.
func (g chatGolden) load(t *testing.T, template string) *tokenizer.Tokenizer {
	t.Helper()
	var files fs.FS = fstest.MapFS{"tokenizer.json": {Data: g.Tokenizer}, "tokenizer_config.json": {Data: g.Templates[template].Config}}
	if filepath.IsAbs(template) {
		files = os.DirFS(template)
	}
	tok, err := tokenizer.Load(files)
	if err != nil {
		t.Fatal(err)
	}
	return tok
}

// data returns a file as the data of a model with a published template.
func (g chatGolden) data(t *testing.T, template, file, content string) (languageData, *Language) {
	t.Helper()
	tok := g.load(t, template)
	d := newLanguageData(t, file, content, 0, "")
	o := d.spec.Options.(*Language)
	o.Tokenizers[0].Tokenizer = shard.Tokenizer{Input: LanguageInput, Size: tok.VocabSize(), Length: 2048, Loaded: tok}
	return d, o
}

func (d languageData) sequences(t *testing.T) (records []chatRecord) {
	t.Helper()
	b, _, _ := d.batch(t)
	x, y := b.Inputs[0], b.Targets[0]
	for r := range b.Len() {
		from, to := x.Offsets[r], x.Offsets[r+1]
		record := chatRecord{slices.Concat(x.I32[from:from+1], y.I32[from:to]), "0"}
		for _, loss := range y.Mask[from:to] {
			record.Mask += fmt.Sprint(loss)
		}
		records = append(records, record)
	}
	return records
}

// withoutSeparators takes the loss from a line break that follows the end token, and drops it at the end
// of a record. TRL trains on it, but a model never generates it.
func withoutSeparators(tok *tokenizer.Tokenizer, records []chatRecord) (all []chatRecord) {
	for _, r := range records {
		mask := []byte(r.Mask)
		for i := 1; i < len(mask); i++ {
			if r.IDs[i-1] == tok.Special().EOS && tok.Decode(r.IDs[i:i+1], false) == "\n" {
				mask[i] = '0'
			}
		}
		n := bytes.LastIndexByte(mask, '1') + 1
		all = append(all, chatRecord{r.IDs[:n], string(mask[:n])})
	}
	return all
}

// asArray turns JSON Lines into an indented array.
func asArray(t testing.TB, lines string) string {
	var out bytes.Buffer
	if err := json.Indent(&out, []byte("["+strings.ReplaceAll(strings.TrimSpace(lines), "\n", ",")+"]"), "", "  "); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestChatsEqualTRL(t *testing.T) {
	tier.Compute(t)
	g := readChatGolden(t)
	for template, golden := range tier.SampleKeys(t, tier.CI, 3, tier.EveryKey(3, g.Templates)) {
		for name, records := range golden.Files {
			lines := chatFile(t, name+".jsonl")
			for ending, content := range map[string]string{".jsonl": lines, ".json": asArray(t, lines), ".parquet": chatFile(t, name+".parquet")} {
				t.Run(template+"/"+name+ending, func(t *testing.T) {
					d, o := g.data(t, template, name+ending, content)
					tok := o.Tokenizers[0].Loaded
					if got, want := d.sequences(t), withoutSeparators(tok, records); !cmp.Equal(got, want) {
						show := func(records []chatRecord) (texts []string) {
							for _, r := range records {
								texts = append(texts, tok.Decode(r.IDs, false), r.Mask)
							}
							return texts
						}
						t.Errorf("the records differ: %s", cmp.Diff(show(want), show(got)))
					}
				})
			}
		}
	}
}

func TestSampleIsCached(t *testing.T) {
	d := newLanguageData(t, "a.jsonl", `{"prompt": "a", "completion": "b"}`, 64, "")
	d.spec.Decoding.Cache = t.TempDir()
	want := []Piece{{Text: "^?a$\n!", Tokens: 6}, {Text: "b$", Tokens: 2, Loss: true}}
	for run := range 2 {
		if _, _, seen := d.batch(t); !slices.Equal(seen.Train.Sample(), want) {
			t.Errorf("run %d: the sample is %+v", run, seen.Train.Sample())
		}
	}
}
