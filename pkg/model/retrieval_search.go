package model

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Retrieval is measured in the same way as by the evaluators of sentence-transformers: nDCG, MRR and recall of the top
// rankCutoff documents, with binary relevance.
//
// Search is exact, and reads the corpus once, in chunks. For Q queries, N documents and embeddings of size D, it takes
// 2*Q*N*D operations. It keeps only the queries and their best documents in memory, so its memory use does not depend
// on N.

// rankCutoff is the number of top-ranked documents on which the retrieval metrics are computed.
const rankCutoff = 10

// searchChunk is the number of texts that are embedded and scored at once. It affects speed and memory use, but not the
// results.
const searchChunk = 256

// document is one text of a retrieval corpus. Once it has been ranked for a query, it also holds its score for that
// query.
type document struct {
	ID, Text string
	Score    float64
}

// query is a text with the ids of its relevant documents.
type query struct {
	Text     string
	Relevant map[string]bool
	// Ranking holds the query's candidate documents, best first.
	Ranking []document

	// relevantScores holds the scores of relevant documents, for detecting ties. It includes documents that have
	// dropped out of Ranking.
	relevantScores []float64
}

// documentSource calls a function with each document of a corpus, and stops at the function's first error.
type documentSource func(func(document) error) error

// embedFunc returns the embeddings of texts, concatenated into one slice.
type embedFunc func(texts []string) ([]float32, error)

// searcher finds documents by the cosine similarity of embeddings.
type searcher struct {
	Engine             *tensor.Engine
	Queries, Documents embedFunc
}

// Search sets each query's Ranking to its n best documents, and returns the size of the corpus. Among documents with
// equal scores, irrelevant ones rank before relevant ones, and then smaller IDs come first. queries must not be empty.
func (s searcher) Search(ctx context.Context, queries []query, corpus documentSource, n int) (size int64, err error) {
	var units []float32 // units holds the normalized query embeddings, with one row per query.
	for part := range slices.Chunk(queries, searchChunk) {
		more, err := unitVectors(ctx, s.Queries, part, func(q query) string { return q.Text })
		units = append(units, more...)
		if err != nil {
			return 0, err
		}
	}
	var docs []document
	scores := make([]float32, len(queries)*searchChunk)
	flush := func() error {
		vectors, err := unitVectors(ctx, s.Documents, docs, func(d document) string { return d.Text })
		if err != nil {
			return err
		}
		s.Engine.Gemm(scores[:len(queries)*len(docs)], units, vectors, tensor.Gemm{M: len(queries), N: len(docs), K: len(units) / len(queries), TransB: true})
		for i := range queries {
			for j, d := range docs {
				d.Score = float64(scores[i*len(docs)+j])
				queries[i].offer(d, n)
			}
		}
		docs = docs[:0]
		return nil
	}
	err = corpus(func(d document) error {
		size, docs = size+1, append(docs, d)
		if len(docs) < searchChunk {
			return nil
		}
		return flush()
	})
	if err == nil && len(docs) > 0 {
		err = flush()
	}
	return size, err
}

// unitVectors embeds the text of each item, and returns the embeddings normalized to unit length.
func unitVectors[T any](ctx context.Context, embed embedFunc, items []T, text func(T) string) ([]float32, error) {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = text(item)
	}
	all, err := embed(texts)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	for vector := range slices.Chunk(all, len(all)/len(items)) {
		squares := 0.0
		for _, v := range vector {
			squares += float64(float64(v) * float64(v))
		}
		if math.IsNaN(squares) || math.IsInf(squares, 0) {
			return nil, errors.New("the model outputs embeddings that are NaN or infinite; train it again with a lower learning rate")
		}
		for i := range vector {
			vector[i] /= float32(max(math.Sqrt(squares), 1e-12))
		}
	}
	return all, nil
}

// offer adds a document to the ranking if it is among the n best.
func (q *query) offer(d document, n int) {
	if len(q.Ranking) == n && d.Score < q.Ranking[n-1].Score {
		return
	}
	q.note(d)
	at, _ := slices.BinarySearchFunc(q.Ranking, d, func(a, b document) int { return cmp.Or(q.compare(a, b), cmp.Compare(a.ID, b.ID)) })
	q.Ranking = slices.Insert(q.Ranking, at, d)
	q.Ranking = q.Ranking[:min(len(q.Ranking), n)]
}

// Sort orders the Ranking by its scores.
func (q *query) Sort() {
	q.relevantScores = nil
	for _, d := range q.Ranking {
		q.note(d)
	}
	slices.SortStableFunc(q.Ranking, q.compare)
}

// compare orders documents by descending score. In a tie, a relevant document ranks last. Otherwise a model that gives
// every document the same score could get perfect metrics.
func (q *query) compare(a, b document) int {
	switch {
	case a.Score != b.Score || q.Relevant[a.ID] == q.Relevant[b.ID]:
		return cmp.Compare(b.Score, a.Score)
	case q.Relevant[a.ID]:
		return 1
	}
	return -1
}

func (q *query) note(d document) {
	if q.Relevant[d.ID] {
		q.relevantScores = append(q.relevantScores, d.Score)
	}
}

// countTied counts the queries in which a relevant document has lost a tie against an irrelevant document in the top
// rankCutoff.
func countTied(queries []query) (n int64) {
	for _, q := range queries {
		if slices.ContainsFunc(q.Ranking[:min(len(q.Ranking), rankCutoff)], func(d document) bool {
			return !q.Relevant[d.ID] && slices.Contains(q.relevantScores, d.Score)
		}) {
			n++
		}
	}
	return n
}

// rankingMetrics returns nDCG, MRR and recall, averaged over the queries. A query without any relevant document scores
// 0.
func rankingMetrics(queries []query) (ndcg, mrr, recall float64) {
	gain := func(rank int) float64 { return 1 / math.Log2(float64(rank+2)) }
	for _, q := range queries {
		ideal, found := 0.0, map[string]bool{}
		for rank := range min(len(q.Relevant), rankCutoff) {
			ideal += gain(rank)
		}
		for rank, d := range q.Ranking[:min(len(q.Ranking), rankCutoff)] {
			if !q.Relevant[d.ID] || found[d.ID] {
				continue
			}
			found[d.ID] = true
			if len(found) == 1 {
				mrr += 1 / float64(rank+1)
			}
			ndcg, recall = ndcg+gain(rank)/ideal, recall+1/float64(len(q.Relevant))
		}
	}
	n := float64(len(queries))
	return ndcg / n, mrr / n, recall / n
}

// queryPairs builds queries from (query, document) pairs of texts. Pairs with the same query text belong to one query,
// and a document's text serves as its ID.
type queryPairs struct {
	Queries []query
	index   map[string]int
}

// Add records a pair of a query text and a document ID, and creates the query if it is new. The returned pointer is
// only valid until the next call.
func (p *queryPairs) Add(text, id string, relevant bool) *query {
	if p.index == nil {
		p.index = map[string]int{}
	}
	if _, known := p.index[text]; !known {
		p.index[text], p.Queries = len(p.Queries), append(p.Queries, query{Text: text, Relevant: map[string]bool{}})
	}
	q := &p.Queries[p.index[text]]
	if relevant {
		q.Relevant[id] = true
	}
	return q
}
