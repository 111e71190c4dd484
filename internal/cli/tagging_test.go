package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// tinyTagger makes a new working directory with train.jsonl and the folder "base", a token classifier
// with a token per letter.
func tinyTagger(t *testing.T, family string) {
	dir := t.TempDir()
	for _, from := range []string{"testdata/tagging/" + family, "../data/dataset/testdata/letters"} {
		if err := os.CopyFS(filepath.Join(dir, "base"), os.DirFS(from)); err != nil {
			t.Fatal(err)
		}
	}
	write(t, filepath.Join(dir, "train.jsonl"), readText(t, "testdata/tagging/train.jsonl"))
	t.Chdir(dir)
}

func checkedJob(t *testing.T, text string) *jobfile.Checked {
	t.Helper()
	write(t, "job.yaml", "name: tags\n"+text)
	c, err := jobfile.Check(t.Context(), &jobfile.File{Path: "job.yaml"})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// taggingResult is what testdata/tagging/golden.py measures.
type taggingResult struct {
	Loss          float64
	Metrics       map[string]float64
	Tags          string
	Probabilities []float64
}

func measureTagger(t *testing.T, m *model.Model) (r taggingResult) {
	e, err := m.EvaluateFiles(t.Context(), dataset.Files{Path: "train.jsonl"})
	if err != nil {
		t.Fatal(err)
	}
	var tags []string
	for p, err := range m.PredictFile(t.Context(), "train.jsonl") {
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range p.Words {
			tags, r.Probabilities = append(tags, w.Tag), append(r.Probabilities, w.Probability)
		}
	}
	r.Loss, r.Metrics, r.Tags = e.Loss, e.Metrics, strings.Join(tags, " ")
	return r
}

// The published head continues, because it has the tags of the data.
func TestTokenClassifiersFollowTransformers(t *testing.T) {
	files, _ := filepath.Glob("testdata/tagging/*/golden.json")
	if len(files) < 3 {
		t.Fatal(files)
	}
	for _, file := range files {
		family := filepath.Base(filepath.Dir(file))
		t.Run(family, func(t *testing.T) {
			var want struct{ Before, After taggingResult }
			if err := json.Unmarshal(contentOf(t, file), &want); err != nil {
				t.Fatal(err)
			}
			tinyTagger(t, family)
			published := typedJSON[taggingResult](t, "eval", "base", "--records", "train.jsonl")
			published.Tags, published.Probabilities = want.Before.Tags, want.Before.Probabilities // eval has none
			c := checkedJob(t, "data: train.jsonl\nmodel: {pretrained: base, dropout: false}\ngroups: []\nschedule: constant\nepochs: 10\nglobal_batch: 12\nlanes: 5\n"+
				"optimizer: {adamw: {lr: 0.02, epsilon: 0.0001, weight_decay: 0.01, clip_norm: 1000}}\n")
			got := []taggingResult{published, measureTagger(t, trained(t, c, 0)), measureTagger(t, trained(t, c, 10))}
			if diff := cmp.Diff([]taggingResult{want.Before, want.Before, want.After}, got, cmpopts.EquateApprox(0, 1e-4)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestTaggedWordsAreRecognized(t *testing.T) {
	tier.From(t, tier.CI)
	tinyTagger(t, "bert")
	write(t, "pos.conllu", "# text = a b\n1\ta\t_\tDET\t_\t_\t_\t_\t_\t_\n2\tb\t_\tNOUN\t_\t_\t_\t_\t_\t_\n")
	write(t, "org.txt", "a O\nb B-ORG\n\nc O\n")
	write(t, "labels.jsonl", `{"text": "ab", "ids": ["x", "y"], "tags": ["red", "big"]}`+"\n"+`{"text": "cd", "ids": ["x"], "tags": ["red"]}`+"\n")
	for data, want := range map[string]string{
		"train.jsonl":                            "tagged labels entity_f1",
		"{train: train.jsonl, target: ner_tags}": "tagged labels entity_f1",
		"{format: csv, train: train.jsonl, target: ner_tags, columns: {tokens: text, ner_tags: list}}": "tagged labels entity_f1",
		"org.txt":    "tagged head entity_f1",
		"pos.conllu": "tagged head accuracy",
		"{train: labels.jsonl, target: tags, columns: {text: text, tags: list, ids: ignore}}": "csv head micro_f1",
	} {
		s := checkedJob(t, "model: base\ndata: "+data+"\n").Spec
		if got := fmt.Sprint(s.Data.Format, " ", s.Pretrained[0].Output, " ", s.Net.Metrics[0].Kind); got != want {
			t.Errorf("%s: %s, want %s", data, got, want)
		}
	}
	for _, args := range []string{"train.jsonl --target ner_tags --text-encoder base", "train.jsonl --target ner_tags --set model=base", "train.jsonl --target ner_tags --model base", "org.txt --target tags --text-encoder base --test org.txt", "pos.conllu --text-encoder base --test pos.conllu"} {
		if out, err := typed(t, strings.Fields("validate "+args)...); err != nil || !strings.Contains(out, "tagged") {
			t.Errorf("validate %s: %v\n%s", args, err, out)
		}
	}
	if _, err := typed(t, "validate", "train.jsonl", "--target", "ner_tags"); err == nil || !strings.Contains(err.Error(), "pretrained text encoder") {
		t.Errorf("without an encoder: %v", err)
	}
	if c := checkedJob(t, "model: {pretrained: base, output: head}\ndata: train.jsonl\n"); c.Spec.Pretrained[0].Output != pretrained.Head {
		t.Errorf("the job's own output became %s", c.Spec.Pretrained[0].Output)
	}
}

// Lists of one length are not always words and their tags, and a list may serve as a text.
func TestOtherListsStayTables(t *testing.T) {
	tinyTagger(t, "bert")
	write(t, "a.jsonl", strings.Repeat(`{"text": "a b", "tokens": ["a", "b"], "tags": ["O", "B-X"], "class": "x"}`+"\n"+
		`{"text": "c d", "tokens": ["c", "d"], "tags": ["O", "B-Y"], "class": "y"}`+"\n", 10))
	write(t, "b.jsonl", strings.Repeat(`{"items": ["a", "b"], "kinds": ["p", "p"], "sizes": ["S", "L"]}`+"\n"+`{"items": ["c"], "kinds": ["q"], "sizes": ["S"]}`+"\n", 10))
	for data, want := range map[string]string{
		"a.jsonl, target: tags, columns: {text: text, tags: list}}\nmodel: base":                    "csv",
		"a.jsonl, target: tags, columns: {text: text, tokens: ignore, class: ignore}}\nmodel: auto": "csv",
		"a.jsonl, target: class, columns: {tokens: text}}\nmodel: auto":                             "csv",
		"b.jsonl, target: kinds}\nmodel: auto":                                                      "csv",
		"b.jsonl, target: sizes}\nmodel: auto":                                                      "csv",
		"b.jsonl, target: kinds, columns: {items: text, kinds: list}}\nmodel: base":                 "tagged",
	} {
		if got := checkedJob(t, "data: {train: "+data+"\n").Spec.Data.Format; got != want {
			t.Errorf("%s: %s, want %s", data, got, want)
		}
	}
}

type taggedJSON struct{ Entities, Words []model.Span }

func TestSpansCountCharactersInTextsOfAnyLength(t *testing.T) {
	tinyTagger(t, "bert")
	text := strings.Repeat("  😀 bx cy\u0301, dé\u00a0ez 東京 ", 20) + strings.Repeat("z", 50) // of many windows
	record, _ := json.Marshal(map[string]string{"text": text})
	write(t, "new.jsonl", string(record))
	p := typedJSON[taggedJSON](t, "predict", "base", "--records", "new.jsonl")
	if len(p.Words) != 161 || len(p.Entities) == 0 {
		t.Fatalf("%d words, %d entities", len(p.Words), len(p.Entities))
	}
	for _, s := range append(p.Words, p.Entities...) {
		if got := string([]rune(text)[s.Start:s.End]); got != s.Text || s.Tag == "" || s.Probability < 0.2 {
			t.Errorf("%+v is at %q", s, got)
		}
	}
	if out, err := typed(t, "predict", "base", "--records", "new.jsonl", "--format", "csv"); err != nil ||
		!strings.HasPrefix(out, "line,text,tag,start,end,probability,error\n") || strings.Count(out, "\n") != 1+len(p.Entities) {
		t.Errorf("%v\n%s", err, out)
	}
	url := served(t, "base")
	body, _ := json.Marshal([]any{text, "", []string{"a", "b"}, map[string]any{"tokens": []string{"a", "b"}}, map[string]any{"id": 1}})
	if got := postRecords(t, url+"/predict", body); len(got.Predictions) != 5 || !strings.Contains(got.Error, "has no text") ||
		!cmp.Equal(got.Predictions[2]["words"], got.Predictions[3]["words"]) || len(got.Predictions[0]["entities"].([]any)) != len(p.Entities) {
		t.Errorf("serve: %+v", got)
	}
}

// impatient is a context that is canceled once it has been asked a few times.
type impatient struct {
	context.Context
	asked atomic.Int32
}

func (c *impatient) Err() error {
	if c.asked.Add(1) > 10 {
		return context.Canceled
	}
	return nil
}

func TestTaggingStopsWithinALongText(t *testing.T) {
	tinyTagger(t, "bert")
	m := trained(t, checkedJob(t, "model: base\ndata: {train: train.jsonl, length: 4}\n"), 0)
	for words, want := range map[int]error{1: nil, 50_000: context.Canceled} {
		write(t, "new.txt", strings.Repeat("a ", words))
		for _, err := range m.PredictFile(&impatient{Context: context.Background()}, "new.txt") {
			if !errors.Is(err, want) {
				t.Errorf("%d words: %v", words, err)
			}
		}
	}
}
