package model

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Texts are numbers, and their embeddings few, so that most scores are ties.
func TestSearchInChunksEqualsSorting(t *testing.T) {
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	const directions = 100
	embed := func(texts []string) (all []float32, _ error) {
		if len(texts) > searchChunk {
			t.Errorf("%d texts at once", len(texts))
		}
		for _, text := range texts {
			n, _ := strconv.Atoi(text)
			vector := make([]float32, directions)
			vector[n%directions] = float32(1 + n)
			all = append(all, vector...)
		}
		return all, nil
	}
	order, queries := rand.New(rand.NewPCG(1, 2)).Perm(3*searchChunk+5), make([]query, searchChunk+3)
	for i := range queries {
		queries[i].Text = strconv.Itoa(i)
	}
	size, err := searcher{engine, embed, embed}.Search(t.Context(), queries, func(f func(document) error) (err error) {
		for _, n := range order {
			err = cmp.Or(err, f(document{ID: strconv.Itoa(n), Text: strconv.Itoa(n)}))
		}
		return err
	}, rankCutoff)
	if err != nil || size != int64(len(order)) {
		t.Fatal(size, err)
	}
	for i, q := range queries {
		var want []document
		for _, n := range order {
			if want = append(want, document{ID: strconv.Itoa(n), Text: strconv.Itoa(n)}); n%directions == i%directions {
				want[len(want)-1].Score = 1
			}
		}
		slices.SortFunc(want, func(a, b document) int { return cmp.Or(cmp.Compare(b.Score, a.Score), cmp.Compare(a.ID, b.ID)) })
		if !slices.Equal(q.Ranking, want[:rankCutoff]) {
			t.Fatalf("query %d: %v, want %v", i, q.Ranking, want[:rankCutoff])
		}
	}
}

func TestConstantScoresAreNotPerfect(t *testing.T) {
	q := query{Relevant: map[string]bool{"a": true}, Ranking: []document{{ID: "a"}, {ID: "b"}, {ID: "a"}, {ID: "c"}}}
	q.Sort()
	if ndcg, mrr, recall := rankingMetrics([]query{q, {}}); ndcg != 0.25 || mrr != 1.0/6 || recall != 0.5 {
		t.Error(ndcg, mrr, recall)
	}
}

func TestBEIR(t *testing.T) {
	const corpus, queries, qrels = "corpus.jsonl", "queries.jsonl", "qrels/test.tsv"
	for _, c := range []struct{ file, text, want string }{
		{qrels, "query-id\tcorpus-id\tscore\r\nq\t7\t2\r\nq\t8\t0\r\n\r\n", "why [7] | 7: Title text"},
		{qrels, "q 0 7 1\n", "why [7] | 7: Title text"},
		{qrels, "q\t7\n", "test.tsv, line 1: expected the id of a query"},
		{qrels, "q\t7\t0\n", "marks no document as relevant"},
		{qrels, "x\t7\t1\n", "lacks 1 of the queries"},
		{corpus, "", "has no documents"},
		{corpus, `{"_id": "7", "text": "a"}` + "\n" + `{"_id": "8"}`, "corpus.jsonl, line 2: expected a JSON object"},
		{queries, `{"_id": null, "text": "a"}`, "queries.jsonl, line 1: expected a JSON object"},
	} {
		dir, files := t.TempDir(), fstest.MapFS{corpus: {Data: []byte(`{"_id": 7, "title": "Title", "text": "text"}`)}, qrels: {Data: []byte("q\t7\t1")},
			queries: {Data: []byte(`{"_id": "q", "text": "why"}` + "\n" + `{"_id": "unjudged", "text": "how"}`)}}
		files[c.file].Data = []byte(c.text)
		if err := os.CopyFS(dir, files); err != nil {
			t.Fatal(err)
		}
		got := ""
		all, documents, err := openBEIR(dir, "")
		for _, q := range all {
			got += q.Text + " [" + strings.Join(slices.Sorted(maps.Keys(q.Relevant)), " ") + "] | "
		}
		if err == nil {
			err = documents(func(d document) error { got += d.ID + ": " + d.Text; return nil })
		}
		if got != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s %q: %q, %v; want %q", c.file, c.text, got, err, c.want)
		}
	}
}

func FuzzBEIRLines(f *testing.F) {
	for _, seed := range []string{`{"_id": 1e3, "title": null, "text": "a"}`, `{"_id": [], "text": ""}`, `{"_id": "a", "text": 1}`, "q\td\t1", "q 0 d NaN"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, line string) {
		if d, err := parseDocument(line); (err == nil) != (d.ID != "") {
			t.Errorf("%q: %+v, %v", line, d, err)
		}
		if query, document, score, err := parseJudgment(line); err != nil && score != 0 || !strings.Contains(line, query) || !strings.Contains(line, document) {
			t.Errorf("%q: %q, %q, %v, %v", line, query, document, score, err)
		}
	})
}

// The id of a relevant document does not decide a tie.
func TestSearchCountsATieAsAMiss(t *testing.T) {
	for _, c := range []struct {
		id          string
		score, ndcg float64
		tied        int64
	}{{"a", 0.5, 0, 1}, {"z", 0.5, 0, 1}, {"z", 0.6, 1, 0}, {"a", 0.4, 0, 0}} {
		for _, place := range []int{0, 2 * rankCutoff} {
			q := query{Relevant: map[string]bool{c.id: true}}
			for i := range 2*rankCutoff + 1 {
				if i == place {
					q.offer(document{ID: c.id, Score: c.score}, rankCutoff)
				}
				q.offer(document{ID: "d" + strconv.Itoa(i), Score: 0.5}, rankCutoff)
			}
			if ndcg, _, _ := rankingMetrics([]query{q}); ndcg != c.ndcg || countTied([]query{q}) != c.tied {
				t.Errorf("%+v at %d: nDCG %v, %d tied", c, place, ndcg, countTied([]query{q}))
			}
		}
	}
}
