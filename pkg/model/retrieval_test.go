package model_test

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/parquet-go/parquet-go"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// retrievalGolden is what testdata/retrieval.py computes with sentence-transformers.
type retrievalGolden struct {
	Rows []struct {
		Query string   `json:"query"`
		Pos   []string `json:"pos"`
		Neg   []string `json:"neg"`
	}
	With            goldenTraining `json:"with_prompt"`
	Without         goldenTraining `json:"without_prompt"`
	Lower           []float64
	Search, Rerank  model.Retrieval
	RerankRetrieved model.Retrieval `json:"rerank_retrieved"`
}

type goldenTraining struct {
	Before, After map[string][]float64 // of goldenText, by prompt
	Losses        []float64
}

const goldenText = "w7 w8 w9"

// retrievalCase returns the golden results, and a folder with their rows: all.jsonl, the first six in few.jsonl, and
// all in the format of BEIR.
func retrievalCase(t *testing.T) (g retrievalGolden, root string) {
	if err := json.Unmarshal(checked(os.ReadFile("testdata/retrieval.json"))(t), &g); err != nil {
		t.Fatal(err)
	}
	root, files := t.TempDir(), map[string]string{"qrels/test.tsv": "query-id\tcorpus-id\tscore\n"}
	add := func(file string, v any) { files[file] += string(checked(json.Marshal(v))(t)) + "\n" }
	for i, r := range g.Rows {
		if add("all.jsonl", r); i < 6 {
			add("few.jsonl", r)
		}
		add("queries.jsonl", object{"_id": i, "text": r.Query})
		for j, text := range slices.Concat(r.Pos, r.Neg) {
			title, rest, _ := strings.Cut(text, " ")
			add("corpus.jsonl", object{"_id": text, "title": title, "text": rest})
			files["qrels/test.tsv"] += fmt.Sprintf("%d\t%s\t%d\n", i, text, max(len(r.Pos)-j, 0))
		}
	}
	for name, text := range files {
		hubtest.Write(t, root, name, text)
	}
	return g, root
}

func promptedModel(t *testing.T, includePrompt bool) string {
	dir := sentenceModel(t)
	hubtest.Write(t, dir, "sentence_bert_config.json", `{}`)
	hubtest.Edit(t, dir, sentenceConfig, object{"prompts": object{"query": "w4 w5 ", "passage": "w6 "}})
	hubtest.Edit(t, dir, "1_Pooling/config.json", object{"include_prompt": includePrompt})
	return dir
}

func retrievalJob(t *testing.T, root, folder string, overrides ...string) (*prepare.Job, error) {
	text := fmt.Sprintf("name: find\ndata: {format: csv, train: few.jsonl, columns: {query: text, neg: text, pos: text}}\nmodel: {pretrained: %q, dropout: false}\n"+
		"optimizer: {sgd: {lr: 0.002, momentum: 0}}\nschedule: constant\ngroups: []\nepochs: 10\nglobal_batch: 6\nlanes: 3\n", folder)
	return prepare.New(t.Context(), checked(job.Decode("job.yaml", []byte(text), overrides))(t), root)
}

func untrained(t *testing.T, j *prepare.Job) *model.Model {
	m := checked(model.New(model.Parts{Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference}, model.Options{Threads: 1}))(t)
	t.Cleanup(func() { m.Close() })
	return m
}

func wantClose(t *testing.T, what string, got, want any) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateApprox(0, 2e-5)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// embeddingsOf returns the embeddings of goldenText of a model file or a folder, by prompt.
func embeddingsOf(t *testing.T, path string) map[string][]float64 {
	all := map[string][]float64{}
	for _, prompt := range []string{"", "query", "document"} {
		var m *model.Model
		if o := (model.Options{Threads: 1, Prompt: prompt}); filepath.Ext(path) == ".safetensors" {
			m = checked(model.Open(path, o))(t)
		} else {
			m = checked(model.OpenPretrained(t.Context(), prepare.Use{Model: path}, o))(t)
		}
		all[prompt] = checked(m.Predict(goldenText))(t)[0].Values
		m.Close()
	}
	return all
}

// The lists have 0 to 3 negatives, so some lanes have none for a tower.
func TestPromptsAndListsOfNegativesFollowSentenceTransformers(t *testing.T) {
	tier.From(t, tier.CI)
	g, root := retrievalCase(t)
	for includePrompt, want := range map[bool]goldenTraining{true: g.With, false: g.Without} {
		dir, file := promptedModel(t, includePrompt), filepath.Join(root, "m.safetensors")
		wantClose(t, "published", embeddingsOf(t, dir), want.Before)
		j := checked(retrievalJob(t, root, dir))(t)
		if texts := j.Data.Train.Text.Texts; texts != 6+6+11 {
			t.Errorf("%d texts", texts)
		}
		wantClose(t, "loss", checked(untrained(t, j).EvaluateFiles(t.Context(), dataset.Files{Path: filepath.Join(root, "few.jsonl")}))(t).Loss, want.Losses[0])
		m := fineTune(t, j, j.Plan)
		hubtest.Write(t, root, "m.safetensors", string(fileOf(t, m)))
		wantClose(t, "trained", embeddingsOf(t, file), want.After)
		exported, _ := exportedJSON(t, m, sentenceConfig)
		wantClose(t, "exported", embeddingsOf(t, exported), want.After)
		for _, start := range [][]string{{"model=m.safetensors", "data.columns=null"}, {"start.weights=m.safetensors"}} {
			hubtest.Write(t, root, "again.safetensors", string(fileOf(t, untrained(t, checked(retrievalJob(t, root, dir, start...))(t)))))
			wantClose(t, start[0], embeddingsOf(t, filepath.Join(root, "again.safetensors")), want.After)
		}
		if err := m.WriteONNX(io.Discard); (err == nil) != includePrompt {
			t.Errorf("ONNX with include_prompt %v: %v", includePrompt, err)
		}
	}
}

func TestPromptsOfAJobAndOfKnownModels(t *testing.T) {
	g, root := retrievalCase(t)
	hubtest.Serve(t, map[string]string{"intfloat/e5-small-v2": sentenceModel(t)})
	const e5 = "hf://intfloat/e5-small-v2"
	m, _ := published(t, prepare.Use{Model: e5})
	known := map[string]string{"query": "query: ", "document": "passage: ", "default": "query: "}
	wantClose(t, "prompts", m.Prompts(), known)
	if _, err := m.DataWithPrompt("title"); err == nil || !strings.Contains(err.Error(), "one of default, document, query") {
		t.Error(err)
	}
	trained := untrained(t, checked(retrievalJob(t, root, e5))(t))
	wantClose(t, "prompts of a job", trained.Prompts(), known)
	_, settings := exportedJSON(t, trained, sentenceConfig)
	wantClose(t, "exported prompts", settings, object{"default_prompt_name": "default",
		"prompts": object{"query": "query: ", "document": "passage: ", "default": "query: "}})

	j := checked(retrievalJob(t, root, e5, "data.length=20", `data.prompts={query: "w4 w5 ", passage: "w6 "}`))(t)
	if notes := strings.Join(j.Notes(), "\n"); strings.Contains(notes, "prompts") {
		t.Error(notes)
	}
	exported, _ := exportedJSON(t, fineTune(t, j, j.Plan), sentenceConfig)
	wantClose(t, "exported", embeddingsOf(t, exported), g.With.After)
	j = checked(retrievalJob(t, root, promptedModel(t, true), `data.prompts={default: ""}`))(t)
	exported, _ = exportedJSON(t, untrained(t, j), sentenceConfig)
	wantClose(t, "without prompts", embeddingsOf(t, exported)["query"], g.With.Before[""])
}

func TestKnownPromptsAreAddedOnce(t *testing.T) {
	_, root := retrievalCase(t)
	hubtest.Serve(t, map[string]string{"intfloat/e5-small-v2": sentenceModel(t), "acme/e5-small-v2-other": sentenceModel(t)})
	const e5 = "hf://intfloat/e5-small-v2"
	hubtest.Write(t, root, "prompted.jsonl", strings.Repeat(`{"query": "query: w1", "pos": "passage: w2", "neg": "passage: w3"}`+"\n", 6))

	for _, c := range []struct{ model, setting, anchor, positive string }{
		{e5, "seed=1", "query: ", "passage: "},
		{e5, "data.train=prompted.jsonl", "", ""},
		{e5, `data.prompts={default: ""}`, "", ""},
		{"hf://acme/e5-small-v2-other", "seed=1", "", ""},
	} {
		fit := checked(retrievalJob(t, root, c.model, c.setting))(t).Train.Manifest.Fit
		wantClose(t, c.model+" with "+c.setting, []string{fit.TokenizerOf("anchor").Prompt, fit.TokenizerOf("positive").Prompt}, []string{c.anchor, c.positive})
	}

	m, _ := published(t, prepare.Use{Model: e5})
	plain, _ := published(t, prepare.Use{Model: sentenceModel(t)})
	for text, read := range map[string]string{"w7": "query: w7", "query: w7": "query: w7", "passage: w7": "passage: w7"} {
		wantClose(t, text, checked(m.Predict(text))(t)[0].Values, checked(plain.Predict(read))(t)[0].Values)
	}
}

func TestLowerCaseOfASentenceModel(t *testing.T) {
	g, _ := retrievalCase(t)
	for _, normalizer := range []any{nil, object{"type": "BertNormalizer", "lowercase": false}, object{"type": "BertNormalizer", "lowercase": true}} {
		dir := sentenceModel(t)
		hubtest.Edit(t, dir, "tokenizer.json", object{"normalizer": normalizer})
		hubtest.Edit(t, dir, "sentence_bert_config.json", object{"do_lower_case": true})
		m, notices := published(t, prepare.Use{Model: dir})
		exported, config := exportedJSON(t, m, "sentence_bert_config.json")
		again, _ := published(t, prepare.Use{Model: exported})
		for _, m := range []*model.Model{m, again} {
			wantClose(t, fmt.Sprint(normalizer), checked(m.Predict(strings.ToUpper(goldenText)))(t)[0].Values, g.Lower)
		}
		if notices != "" || config["do_lower_case"] != true {
			t.Error(notices, config)
		}
	}
}

func TestRetrievalMetricsEqualSentenceTransformers(t *testing.T) {
	g, root := retrievalCase(t)
	all, texts := filepath.Join(root, "all.jsonl"), 0
	for _, r := range g.Rows {
		texts += len(r.Pos) + len(r.Neg)
	}
	check := func(what string, got *model.Retrieval, want model.Retrieval) {
		t.Helper()
		if want.Queries, want.Documents = int64(len(g.Rows)), int64(texts); want.Recall == 0 && got != nil { // the evaluator of rerankers has none
			want.Recall = got.Recall
		}
		wantClose(t, what, got, &want)
	}
	embedder := untrained(t, checked(retrievalJob(t, root, promptedModel(t, true)))(t))
	check("pairs", checked(embedder.RankFile(t.Context(), all))(t), g.Search)
	check("corpus", checked(embedder.RankCorpus(t.Context(), model.Corpus{Dir: root}))(t), g.Search)

	j := checked(retrievalJob(t, root, reranker(t, nil), "model.output=labels"))(t)
	if loss, records := j.Spec.Net.Loss.Kind, j.Train.Manifest.Records; loss != "binary_cross_entropy" || records != 6+11 {
		t.Errorf("%s on %d pairs", loss, records)
	}
	hubtest.Write(t, root, "m.safetensors", string(fileOf(t, untrained(t, j))))
	m := checked(model.Open(filepath.Join(root, "m.safetensors"), model.Options{Threads: 1}))(t)
	defer m.Close()
	check("reranked lists", checked(m.RankFile(t.Context(), all))(t), g.Rerank)
	check("reranked corpus", checked(m.RankCorpus(t.Context(), model.Corpus{Dir: root, Retriever: embedder, Candidates: 20}))(t), g.RerankRetrieved)
	table := "query,pos,relevant\n"
	for _, r := range g.Rows {
		for i, text := range slices.Concat(r.Pos, r.Neg) {
			table += fmt.Sprintf("%s,%s,%d\n", r.Query, text, min(max(len(r.Pos)-i, 0), 1))
		}
	}
	hubtest.Write(t, root, "pairs.csv", table)
	check("reranked pairs", checked(m.RankFile(t.Context(), filepath.Join(root, "pairs.csv")))(t), g.Rerank)
	if _, err := m.RankCorpus(t.Context(), model.Corpus{Dir: root}); err == nil || !strings.Contains(err.Error(), "retriever") {
		t.Error(err)
	}
}

// The tokenizer knows no Thai, so all such documents are three unknown tokens.
func TestDocumentsWithEqualTokensTie(t *testing.T) {
	for _, thai := range []bool{true, false} {
		root, rows := t.TempDir(), ""
		for i := range 12 {
			document := []string{"w4 w5", "W4  W5"}[i%2]
			if thai {
				document = fmt.Sprintf("%c %[1]c %[1]c", 0x0E01+i)
			}
			rows += fmt.Sprintf(`{"query": "w%d", "pos": ["%s"], "neg": []}`+"\n", 10+i, document)
		}
		hubtest.Write(t, root, "few.jsonl", rows)
		j, file := checked(retrievalJob(t, root, sentenceModel(t)))(t), filepath.Join(root, "few.jsonl")
		if notes := strings.Join(j.Notes(), "\n"); strings.Contains(notes, "have the same tokens as a different text") != thai {
			t.Errorf("Thai %t: %s", thai, notes)
		}
		m := untrained(t, j)
		e, r := checked(m.EvaluateFiles(t.Context(), dataset.Files{Path: file}))(t), checked(m.RankFile(t.Context(), file))(t)
		if accuracy := e.Metrics["retrieval_accuracy"]; thai && (accuracy != 0 || e.Loss < 1 || r.NDCG != 0 || r.Tied != 12) || !thai && accuracy != 1 {
			t.Errorf("Thai %t: %+v, %+v", thai, e, r)
		}
	}
}

func TestRowsWithListsStayInOneSplit(t *testing.T) {
	g, root := retrievalCase(t)
	for folder, output := range map[string]string{promptedModel(t, true): "embedding", reranker(t, nil): "labels", sentenceModel(t): "head"} {
		j := checked(retrievalJob(t, root, folder, "model.output="+output, "data.train=all.jsonl", "data.test={fraction: 0.5}"))(t)
		r := checked(untrained(t, j).RankStream(t.Context(), checked(dataset.StreamSplit(j.Spec.Data, root, j.Test.Manifest))(t)))(t)
		records := 0
		for _, row := range g.Rows {
			if records += len(row.Pos); output != "embedding" {
				records += len(row.Neg)
			}
		}
		if got := j.Train.Manifest.Records + j.Test.Manifest.Records; got != int64(records) || r == nil || r.Queries != 6 {
			t.Errorf("%s: %d records, want %d; %+v", output, got, records, r)
		}
	}
}

func TestListsInParquetEqualThoseInJSON(t *testing.T) {
	g, root := retrievalCase(t)
	type row struct {
		Query string   `parquet:"query"`
		Pos   []string `parquet:"pos,list"`
		Neg   []string `parquet:"neg,list"`
	}
	var rows []row
	for _, r := range g.Rows[:6] {
		rows = append(rows, row(r))
	}
	path := filepath.Join(root, "few.parquet")
	if err := parquet.WriteFile(path, rows); err != nil {
		t.Fatal(err)
	}
	j := checked(retrievalJob(t, root, promptedModel(t, true), "data.train=few.parquet"))(t)
	if texts := j.Data.Train.Text.Texts; texts != 6+6+11 {
		t.Errorf("%d texts", texts)
	}
	wantClose(t, "loss", checked(untrained(t, j).EvaluateFiles(t.Context(), dataset.Files{Path: path}))(t).Loss, g.With.Losses[0])
}

func TestListsAreCutOrRefusedByName(t *testing.T) {
	_, root := retrievalCase(t)
	hubtest.Write(t, root, "python.csv", "query,pos,neg\nw4,w5,\"['w6', 'w7']\"\n")
	hubtest.Write(t, root, "odd.csv", "neg,y\n['w4'],1\n['w5'],2\n")
	hubtest.Write(t, root, "odd.jsonl", `{"query": "w4", "pos": [], "neg": null}`+"\n"+`{"query": ["w4"], "pos": "w5"}`+"\n"+strings.Repeat(`{"query": "w4", "pos": "w5", "neg": "w6"}`+"\n", 2))
	for want, overrides := range map[string][]string{
		"up to 3 negative examples per row, but only the first 2": {"data.max_negatives=2"},
		`"pos" holds lists`:                           {"loss={contrastive: {anchor: pos}}"},
		`"neg" holds lists`:                           {"data.train=python.csv"},
		`"query" hold a list`:                         {"data.train=odd.jsonl"},
		`"pos" is an empty list`:                      {"data.train=odd.jsonl"},
		`"neg" hold a list`:                           {"data.train=odd.csv", "data.target=y", "data.columns={neg: text, y: number}"},
		"query and document apply only to embeddings": {"model.output=head", "data.prompts={query: w4}"},
		"positives and negatives":                     {"model.output=head", "data.columns.neg=ignore"},
	} {
		j, err := retrievalJob(t, root, sentenceModel(t), overrides...)
		got := fmt.Sprint(err)
		if err == nil {
			got = strings.Join(j.Notes(), "\n")
		}
		if !strings.Contains(got, want) {
			t.Errorf("%v: %s; want %s", overrides, got, want)
		}
	}
}
