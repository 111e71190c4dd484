package cli

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// tunedBERT trains a job of a tiny, random BERT on a table. columns are the rest of the job's data
// section, and options that of its model.
func tunedBERT(t *testing.T, columns, options, table string) (job, path string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../models/pretrained/testdata/bert")); err != nil {
		t.Fatal(err)
	}
	vocabulary := map[string]int{}
	for i, token := range strings.Fields("[PAD] [UNK] [CLS] [SEP] my card is lost new pin money top up ##s ##ping ! ?") {
		vocabulary[token] = i
	}
	text, _ := json.Marshal(vocabulary)
	write(t, filepath.Join(dir, "tokenizer.json"), `{"normalizer": {"type": "Lowercase"}, "pre_tokenizer": {"type": "BertPreTokenizer"},
		"added_tokens": [{"id": 0, "content": "[PAD]", "special": true}, {"id": 1, "content": "[UNK]", "special": true}],
		"post_processor": {"type": "BertProcessing", "cls": ["[CLS]", 2], "sep": ["[SEP]", 3]},
		"model": {"type": "WordPiece", "unk_token": "[UNK]", "continuing_subword_prefix": "##", "max_input_chars_per_word": 100, "vocab": `+string(text)+`}}`)
	job, path = filepath.Join(dir, "job.yaml"), filepath.Join(dir, "m.safetensors")
	write(t, job, fmt.Sprintf("name: tiny\ndata: {format: csv, train: t.csv, %s}\nmodel: %s\noptimizer: {adam: {lr: 0.02}}\nsteps: 40\n", columns, options))
	write(t, filepath.Join(dir, "t.csv"), table)
	c, err := jobfile.Check(t.Context(), &jobfile.File{Path: job})
	if err == nil {
		err = outfile.Replace(path, trained(t, c, 40).WriteSafetensors)
	}
	if err != nil {
		t.Fatal(err)
	}
	return job, path
}

const bankTable = "q,a,other,kind\nMy cards!,lost card,pin,card\ntopping up,money,new,money\nnew pin?,my pin,lost,pin\nmoney is lost,up,cards,money\n"

func TestEvalOnACorpus(t *testing.T) {
	job, embedder := tunedBERT(t, "columns: {q: text, a: text}", "{pretrained: ., dropout: false}", bankTable)
	_, reranker := tunedBERT(t, "columns: {q: text, a: text, other: text}", "{pretrained: ., output: head}", bankTable)
	t.Chdir(filepath.Dir(job))
	write(t, "config.json", strings.Replace(readText(t, "config.json"), "BertForSequenceClassification", "BertModel", 1)) // the folder then embeds
	write(t, "corpus.jsonl", `{"_id": "a", "title": "new", "text": "pin"}`+"\n"+`{"_id": "b", "text": "money"}`+"\n"+`{"_id": "c", "text": ""}`)
	write(t, "queries.jsonl", `{"_id": 1, "text": "new pin"}`)
	write(t, "same.tsv", "1\ta\t1\n")
	write(t, "other.tsv", "1 0 b 1\n")
	for _, c := range [][3]string{
		{embedder, "--corpus . --qrels same.tsv", `^retrieval: 1 query, 3 documents\nndcg@10 +1.0000`},
		{".", "--corpus . --qrels same.tsv --json", `"metrics":{"mrr@10":1,`},
		{reranker, "--corpus . --qrels other.tsv --retriever .", `recall@10 +1.0000`},
		{reranker, "--corpus . --qrels other.tsv --retriever m.safetensors --candidates 1", `recall@10 +0.0000`},
		{reranker, "--corpus . --qrels same.tsv", `is a reranker`},
		{embedder, "--corpus . --qrels same.tsv --retriever .", `only a reranker needs`},
		{embedder, "--corpus .", `a corpus is a folder with`},
		{embedder, "--qrels same.tsv", `need --corpus`},
	} {
		out, err := typed(t, append([]string{"eval", c[0]}, strings.Fields(c[1])...)...)
		if err != nil {
			out = err.Error()
		}
		if !regexp.MustCompile(c[2]).MatchString(out) {
			t.Errorf("%s:\n%s\nwant %s", c[1], out, c[2])
		}
	}
	if out, err := typed(t, "data", job); err != nil || !strings.Contains(out, "the longest has") || strings.Contains(out, "most frequent") {
		t.Errorf("a pretrained tokenizer counts no words: %v\n%s", err, out)
	}
}

func TestEmbeddingsFromPairs(t *testing.T) {
	tier.From(t, tier.CI)
	for name, layers := range map[string]string{
		"full":   "{pretrained: ., normalize: true, dropout: false}",
		"lora":   "{pretrained: ., normalize: true, dropout: false, mode: lora}",
		"frozen": "[{pretrained: {model: ., mode: frozen}}, {dense: 8}, l2_norm]",
	} {
		t.Run(name, func(t *testing.T) {
			job, path := tunedBERT(t, "columns: {q: text, negative: text, a: text}", layers, strings.Replace(bankTable, "other", "negative", 1))
			table := filepath.Join(filepath.Dir(job), "t.csv")
			for _, c := range []struct {
				args []string
				want string
			}{
				{[]string{"validate", job}, `(?s)input anchor: q.*input negative_1: negative.*input positive: a.*loss: contrastive`},
				{[]string{"eval", path, "--records", table}, `(?s)retrieval_accuracy 1\b.*retrieval: 4 queries, 8 documents\nndcg@10 +1.0000`},
				{[]string{"eval", path, "--job", job, "--data", "train", "--json"}, `"retrieval":{"queries":4,"documents":8,"metrics":{"mrr@10":1,`},
				{[]string{"predict", path, "--job", job, "--data", "train", "--format", "csv"}, `^line(,value\w+){8},error\n2(,[-.\de]+){8},\n`},
			} {
				if out, err := typed(t, c.args...); err != nil || !regexp.MustCompile(c.want).MatchString(out) {
					t.Errorf("%v: error %v, output:\n%s\nwant %s", c.args, err, out, c.want)
				}
			}
			embedsOneText(t, path, table)
		})
	}
}

// embedsOneText checks that a text has one embedding of length 1, wherever it is from.
func embedsOneText(t *testing.T, path, table string) {
	m, err := model.Open(path, model.Options{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	p, err := m.Predict("lost card")
	if err != nil {
		t.Fatal(err)
	}
	out, err := typed(t, "predict", path, "--records", table, "--text", "a", "--json", "--limit", "1")
	var got struct{ Values []float64 }
	if err != nil || json.Unmarshal([]byte(out), &got) != nil || !slices.Equal(got.Values, p[0].Values) {
		t.Errorf("predict gives %s, Predict %v: %v", out, p[0].Values, err)
	}
	others := filepath.Join(t.TempDir(), "others.csv")
	write(t, others, "body\nlost card\n")
	if _, err := typed(t, "predict", path, "--records", others); err == nil || !strings.Contains(err.Error(), "with --text") {
		t.Errorf("a table without the column of the anchors: %v", err)
	}
	squares := 0.0
	for _, v := range got.Values {
		squares += v * v
	}
	if len(got.Values) != 8 || math.Abs(squares-1) > 1e-5 {
		t.Errorf("the embedding %v has not 8 numbers and length 1", got.Values)
	}
}

func TestMistakesWithEmbeddings(t *testing.T) {
	job, _ := tunedBERT(t, "columns: {q: text, a: text}", ".", bankTable)
	for want, sets := range map[string][]string{
		"nothing to train":            {"model.mode=frozen"},
		`"target" is missing`:         {"loss=mse"},
		"no target is set":            {"data.columns.kind=category"},
		"columns of matching":         {"data.columns.a=ignore"},
		"not used by":                 {"loss=contrastive", "data.target=kind"},
		"one of the text columns":     {"loss={contrastive: {anchor: kind}}"},
		"remove local_steps":          {"local_steps={steps: 2}"},
		"and must be text or numbers": {"data.columns.a=id", "data.inputs={anchor: q, positive: a}"},
	} {
		args := []string{"validate", job}
		for _, set := range sets {
			args = append(args, "--set", set)
		}
		if _, err := typed(t, args...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: error %v; want %q", sets, err, want)
		}
	}
}

func TestExplainingAFineTunedClassifier(t *testing.T) {
	for _, c := range []struct{ mode, columns, words string }{
		{"full", "q: text", "q:My q:Cards q:! q:zebra? q:Topping"},
		{"frozen", "q: text", "q:My q:Cards q:! q:zebra? q:Topping"},
		{"lora", "q: text, a: text", "q:My q:Cards q:! q:zebra? q:Topping a:PINs"},
	} {
		job, path := tunedBERT(t, "target: kind, columns: {kind: category, "+c.columns+"}", "{pretrained: ., mode: "+c.mode+"}", bankTable)
		records := filepath.Join(filepath.Dir(job), "new.csv")
		write(t, records, "q,a\nMy  Cards! zebra Topping,PINs\n"+strings.Repeat("[PAD]", 7)+",[PAD][PAD]\n")
		out, err := typed(t, "explain", path, "--records", records, "--json", "--class", "card")
		var x, baseline explainJSON
		if lines := json.NewDecoder(strings.NewReader(out)); err != nil || lines.Decode(&x) != nil || lines.Decode(&baseline) != nil {
			t.Fatalf("%s: %v\n%s", c.mode, err, out)
		}
		var words []string
		sum := 0.0
		for _, e := range x.Effects {
			words, sum = append(words, e.Column+":"+e.Name+map[bool]string{true: "?"}[e.Unknown]), sum+e.Effect
		}
		if got := strings.Join(words, " "); got != c.words {
			t.Errorf("%s: the words are %q, want %q", c.mode, got, c.words)
		}
		odds := logOdds(t, path, records)
		if want := odds[0] - odds[1]; math.Abs(*x.Change-want) > 1e-3 || math.Abs(sum-want) > 0.02*math.Abs(want) || *baseline.Change != 0 {
			t.Errorf("%s: the effects add up to %v and the change is %v, but the predictions differ by %v", c.mode, sum, *x.Change, want)
		}
	}
}

// logOdds returns the log-odds of the first class for the records of a file.
func logOdds(t *testing.T, path, records string) (odds []float64) {
	m, err := model.Open(path, model.Options{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	for p, err := range m.PredictFile(t.Context(), records) {
		if err != nil {
			t.Fatal(err)
		}
		odds = append(odds, math.Log(p.Classes[0].Probability/(p.Classes[1].Probability+p.Classes[2].Probability)))
	}
	return odds
}
