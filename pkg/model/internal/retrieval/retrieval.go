// Package retrieval measures how well a model ranks documents for queries, as the evaluators of
// sentence-transformers do: nDCG, MRR and recall of the first K documents, with binary relevance.
//
// Search is exact and reads the corpus once, in chunks. For Q queries, N documents and embeddings of D
// numbers it takes 2*Q*N*D operations, and memory for the queries and their hits, whatever N is.
package retrieval

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// K is the number of ranks that count.
const K = 10

// chunk is the number of texts that are embedded and scored at once. It changes speed and memory only.
const chunk = 256

// Document is a text of a corpus, with its score for a query once it is ranked.
type Document struct {
	ID, Text string
	Score    float64
}

// Query is a text with the ids of its relevant documents.
type Query struct {
	Text     string
	Relevant map[string]bool
	// Ranking holds its candidates, the best first.
	Ranking []Document

	relevantScores []float64 // also of documents that are not in the Ranking
}

// Corpus calls a function with every document, until that fails.
type Corpus func(func(Document) error) error

// Embed returns the embeddings of texts, one after the other.
type Embed func(texts []string) ([]float32, error)

// Searcher finds documents by the cosine similarity of embeddings.
type Searcher struct {
	Engine             *tensor.Engine
	Queries, Documents Embed
}

// Search sets the Ranking of each query to its n best documents, and returns the size of the corpus. A
// relevant document loses a tie; of other equal scores, the smaller id comes first. There must be a query.
func (s Searcher) Search(ctx context.Context, queries []Query, corpus Corpus, n int) (size int64, err error) {
	var units []float32 // (Q, D)
	for part := range slices.Chunk(queries, chunk) {
		more, err := unitVectors(ctx, s.Queries, part, func(q Query) string { return q.Text })
		if units = append(units, more...); err != nil {
			return 0, err
		}
	}
	var docs []Document
	scores := make([]float32, len(queries)*chunk)
	flush := func() error {
		vectors, err := unitVectors(ctx, s.Documents, docs, func(d Document) string { return d.Text })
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
	err = corpus(func(d Document) error {
		if size, docs = size+1, append(docs, d); len(docs) < chunk {
			return nil
		}
		return flush()
	})
	if err == nil && len(docs) > 0 {
		err = flush()
	}
	return size, err
}

// unitVectors returns the embeddings of the texts of some items, scaled to length 1.
func unitVectors[T any](ctx context.Context, embed Embed, items []T, text func(T) string) ([]float32, error) {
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
			return nil, errors.New("the model gives embeddings that are not finite; train it with a lower learning rate")
		}
		for i := range vector {
			vector[i] /= float32(max(math.Sqrt(squares), 1e-12))
		}
	}
	return all, nil
}

// offer adds a document to the ranking if it is among the n best.
func (q *Query) offer(d Document, n int) {
	if len(q.Ranking) == n && d.Score < q.Ranking[n-1].Score {
		return
	}
	q.note(d)
	at, _ := slices.BinarySearchFunc(q.Ranking, d, func(a, b Document) int { return cmp.Or(q.compare(a, b), cmp.Compare(a.ID, b.ID)) })
	q.Ranking = slices.Insert(q.Ranking, at, d)
	q.Ranking = q.Ranking[:min(len(q.Ranking), n)]
}

// Sort orders the Ranking by its scores.
func (q *Query) Sort() {
	q.relevantScores = nil
	for _, d := range q.Ranking {
		q.note(d)
	}
	slices.SortStableFunc(q.Ranking, q.compare)
}

// compare puts the higher score first. A relevant document loses a tie, or a constant score could be perfect.
func (q *Query) compare(a, b Document) int {
	switch {
	case a.Score != b.Score || q.Relevant[a.ID] == q.Relevant[b.ID]:
		return cmp.Compare(b.Score, a.Score)
	case q.Relevant[a.ID]:
		return 1
	}
	return -1
}

func (q *Query) note(d Document) {
	if q.Relevant[d.ID] {
		q.relevantScores = append(q.relevantScores, d.Score)
	}
}

// Tied counts the queries with a relevant document that has lost a tie to one of the first K.
func Tied(queries []Query) (n int64) {
	for _, q := range queries {
		if slices.ContainsFunc(q.Ranking[:min(len(q.Ranking), K)], func(d Document) bool {
			return !q.Relevant[d.ID] && slices.Contains(q.relevantScores, d.Score)
		}) {
			n++
		}
	}
	return n
}

// Measure returns the means over the queries. One without a relevant document counts as 0.
func Measure(queries []Query) (ndcg, mrr, recall float64) {
	gain := func(rank int) float64 { return 1 / math.Log2(float64(rank+2)) }
	for _, q := range queries {
		ideal, found := 0.0, map[string]bool{}
		for rank := range min(len(q.Relevant), K) {
			ideal += gain(rank)
		}
		for rank, d := range q.Ranking[:min(len(q.Ranking), K)] {
			if !q.Relevant[d.ID] || found[d.ID] {
				continue
			}
			if found[d.ID] = true; len(found) == 1 {
				mrr += 1 / float64(rank+1)
			}
			ndcg, recall = ndcg+gain(rank)/ideal, recall+1/float64(len(q.Relevant))
		}
	}
	n := float64(len(queries))
	return ndcg / n, mrr / n, recall / n
}

// Pairs collects queries from pairs of texts. Equal texts are one query, or one document whose id is its text.
type Pairs struct {
	Queries []Query
	index   map[string]int
}

// Add notes a pair, and returns its query, which is valid until the next call.
func (p *Pairs) Add(query, document string, relevant bool) *Query {
	if p.index == nil {
		p.index = map[string]int{}
	}
	if _, known := p.index[query]; !known {
		p.index[query], p.Queries = len(p.Queries), append(p.Queries, Query{Text: query, Relevant: map[string]bool{}})
	}
	q := &p.Queries[p.index[query]]
	if relevant {
		q.Relevant[document] = true
	}
	return q
}
