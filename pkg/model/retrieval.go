package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Retrieval holds metrics of how well a model ranks documents for queries. Each metric is computed on the top 10
// documents, and is averaged over the queries. docs/reference/tasks.md defines the metrics.
type Retrieval struct {
	// Queries is the number of queries. Documents is the size of the corpus or, if a reranker is evaluated on pairs,
	// the number of pairs.
	Queries, Documents int64
	NDCG, MRR, Recall  float64
	// Tied is the number of queries whose metrics are lower because a relevant document has exactly the same score as
	// an irrelevant one.
	Tied int64
}

func retrievalOf(queries []query, documents int64) *Retrieval {
	r := &Retrieval{Queries: int64(len(queries)), Documents: documents, Tied: countTied(queries)}
	r.NDCG, r.MRR, r.Recall = rankingMetrics(queries)
	return r
}

// Ranks reports whether the model can rank documents: it either embeds texts, or scores pairs of texts as a reranker
// does.
func (m *Model) Ranks() bool { return m.embedsText() || m.scoresPairs() }

func (m *Model) scoresPairs() bool {
	data, h := m.parts.Data, m.heads[0]
	return data != nil && len(data.Fit.Tokenizers) == 1 && len(data.Input.Features) == 1 && len(data.Fit.Columns) == 2 && len(m.heads) == 1 &&
		(len(h.Classes) == 2 || h.Classes == nil && h.Size == 1)
}

// pairScore returns a reranker's score for a pair of texts. That is its single output value or, for a binary
// classifier, the probability of the second class.
func pairScore(p Prediction) float64 {
	if p.Classes != nil {
		return p.Classes[1].Probability
	}
	return p.Values[0]
}

// RankFile is like [Model.RankStream], but reads the labeled records from a file.
func (m *Model) RankFile(ctx context.Context, path string) (*Retrieval, error) {
	if !m.Ranks() {
		return nil, nil
	}
	all := cmp.Or(m.pairs, m).parts
	s, err := dataset.StreamLabelled(all.Job.Data, dataset.Files{Path: path}, all.Data)
	if err != nil {
		return nil, err
	}
	return m.RankStream(ctx, s)
}

// RankStream measures retrieval quality on records in the format of the training data. An embedding model uses each
// anchor as a query, and searches the positives and negatives of all records. A reranker uses the first text of a pair
// as the query, and ranks the second texts of all pairs with that query.
//
// RankStream returns nil for other models. For a reranker, it also returns nil unless most queries have both relevant
// and irrelevant documents.
func (m *Model) RankStream(ctx context.Context, s *Stream) (*Retrieval, error) {
	if m.scoresPairs() {
		return m.rerankPairs(ctx, s)
	}
	if !m.embedsText() || !m.Embeds() || m.pairs == nil {
		return nil, nil
	}
	s.Keep = nil
	for _, input := range m.pairs.parts.Plan.Towers() {
		features := m.pairs.parts.Data.Input.Features
		s.Keep = append(s.Keep, features[slices.IndexFunc(features, func(f shard.Feature) bool { return f.Name == input })].Columns[0])
	}
	s.Keep = slices.Compact(s.Keep) // A column with a list of negatives feeds several inputs, so remove the duplicates.
	var pairs queryPairs
	// texts maps a document's ID to its text. The ID is the trimmed text, so texts that differ only in surrounding
	// white space are one document.
	texts := map[string]string{}
	err := s.Each(ctx, func(r *dataset.Record) error {
		if r.Err != nil {
			return r.Err
		}
		pairs.Add(r.Kept[0], strings.TrimSpace(r.Kept[1]), true)
		texts[strings.TrimSpace(r.Kept[1])] = r.Kept[1]
		for _, field := range r.Kept[2:] {
			negatives, _ := cell.TextList(field)
			for _, text := range negatives {
				id := strings.TrimSpace(text)
				texts[id] = cmp.Or(texts[id], text)
			}
		}
		return nil
	})
	if err != nil || len(texts) == 0 {
		return nil, err
	}
	size, err := m.search(ctx, pairs.Queries, corpusOf(texts), rankCutoff)
	if err != nil {
		return nil, err
	}
	return retrievalOf(pairs.Queries, size), nil
}

func corpusOf(texts map[string]string) documentSource {
	return func(f func(document) error) error {
		for _, id := range slices.Sorted(maps.Keys(texts)) {
			if err := f(document{ID: id, Text: texts[id]}); err != nil {
				return err
			}
		}
		return nil
	}
}

func (m *Model) rerankPairs(ctx context.Context, s *Stream) (*Retrieval, error) {
	var pairs queryPairs
	var count int64
	s.Keep = m.parts.Data.Input.Features[0].Columns
	for p, err := range m.PredictStream(ctx, s) {
		if err != nil {
			return nil, err
		}
		relevant := slices.Equal(p.TargetValues, []float64{1})
		if p.Classes != nil {
			relevant = p.TargetClass == p.Classes[1].Name
		} else if !relevant && !slices.Equal(p.TargetValues, []float64{0}) {
			// The targets are grades or similarities and not binary relevance, so the metrics do not apply.
			return nil, nil
		}
		q := pairs.Add(strings.TrimSpace(p.Kept[0]), p.Kept[1], relevant)
		q.Ranking, count = append(q.Ranking, document{ID: p.Kept[1], Score: pairScore(p)}), count+1
	}
	mixed := 0
	for i := range pairs.Queries {
		q := &pairs.Queries[i]
		q.Sort()
		if len(q.Relevant) > 0 && slices.ContainsFunc(q.Ranking, func(d document) bool { return !q.Relevant[d.ID] }) {
			mixed++
		}
	}
	if 2*mixed <= len(pairs.Queries) {
		return nil, nil
	}
	return retrievalOf(pairs.Queries, count), nil
}

// Corpus specifies a retrieval benchmark in the BEIR format: documents, queries and relevance judgments.
type Corpus struct {
	// Dir is a folder with corpus.jsonl, queries.jsonl and qrels/test.tsv. Qrels, if not empty, is a file of relevance
	// judgments to use instead of qrels/test.tsv.
	Dir, Qrels string
	// Retriever is the embedding model that finds the candidate documents for a reranker. Candidates is the number of
	// candidates per query, where 0 means 100.
	Retriever  *Model
	Candidates int
}

// Check validates the corpus cheaply, by reading the queries, the relevance judgments and the first document.
func (c Corpus) Check() error {
	_, _, err := openBEIR(c.Dir, c.Qrels)
	return err
}

// RankCorpus measures retrieval quality on a corpus. It streams the corpus once, and does not keep it in memory.
func (m *Model) RankCorpus(ctx context.Context, c Corpus) (*Retrieval, error) {
	searcher, n := m, rankCutoff
	switch reranks := m.scoresPairs(); {
	case !m.Ranks():
		return nil, fmt.Errorf("%s neither embeds texts nor scores pairs of them, so it cannot rank a corpus", m.Name())
	case reranks && (c.Retriever == nil || !c.Retriever.embedsText()):
		return nil, fmt.Errorf("%s is a reranker, so it cannot search a corpus by itself. "+
			"Give a text embedding model as the retriever, which finds the documents to rerank", m.Name())
	case reranks:
		searcher, n = c.Retriever, cmp.Or(max(c.Candidates, 0), 100)
	case c.Retriever != nil:
		return nil, fmt.Errorf("a retriever was given, but %s is an embedding model and searches the corpus by itself. "+
			"Remove the retriever, which only a reranker needs", m.Name())
	}
	queries, corpus, err := openBEIR(c.Dir, c.Qrels)
	if err != nil {
		return nil, err
	}
	size, err := searcher.search(ctx, queries, corpus, n)
	for i := 0; err == nil && searcher != m && i < len(queries); i++ {
		err = errors.Join(m.rerank(&queries[i]), ctx.Err())
	}
	if err != nil {
		return nil, err
	}
	return retrievalOf(queries, size), nil
}

// rerank orders the candidates of a query by the model's scores.
func (m *Model) rerank(q *query) error {
	columns, pairs := m.parts.Data.Input.Features[0].Columns, []any{}
	for _, d := range q.Ranking {
		pairs = append(pairs, map[string]any{columns[0]: q.Text, columns[1]: d.Text})
	}
	predictions, err := m.Predict(pairs...)
	for i, p := range predictions {
		q.Ranking[i].Score = pairScore(p)
	}
	q.Sort()
	return err
}

// search ranks the n most similar documents for each query, and returns the size of the corpus. It embeds the texts
// with the model's "query" and "document" prompts.
func (m *Model) search(ctx context.Context, queries []query, corpus documentSource, n int) (size int64, err error) {
	var embed []embedFunc
	for _, prompt := range []string{queryPrompt, documentPrompt} {
		data, err := m.DataWithPrompt(prompt)
		if err != nil {
			return 0, err
		}
		view := m
		if data != m.parts.Data {
			if view, err = m.view(m.parts.Job, data); err != nil {
				return 0, err
			}
			defer view.pool.close()
		}
		embed = append(embed, view.embed)
	}
	engine, err := tensor.New(tensor.Config{ISA: m.options.ISA, Threads: m.options.Threads})
	if err != nil {
		return 0, err
	}
	defer engine.Close()
	return searcher{Engine: engine, Queries: embed[0], Documents: embed[1]}.Search(ctx, queries, corpus, n)
}

func (m *Model) embed(texts []string) (all []float32, err error) {
	records := make([]any, len(texts))
	for i, text := range texts {
		records[i] = text
	}
	predictions, err := m.Predict(records...)
	for _, p := range predictions {
		for _, v := range p.Values {
			all = append(all, float32(v))
		}
	}
	return all, err
}
