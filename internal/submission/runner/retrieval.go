package runner

import (
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// RetrievalReport holds the ranking metrics of a retrieval model. It is the JSON form of a model.Retrieval.
type RetrievalReport struct {
	Queries   int64           `json:"queries"`
	Documents int64           `json:"documents"`
	Metrics   jobjson.Metrics `json:"metrics"`
	// Before holds the metrics of the weights that training started from.
	Before jobjson.Metrics `json:"before,omitempty"`
	// Tied is the number of queries whose metrics are lower because a relevant document has exactly the same score as
	// an irrelevant one.
	Tied int64 `json:"tied,omitempty"`
}

// NewRetrievalReport builds a report from a model's retrieval metrics and, optionally, its metrics before training. It
// returns nil if the first argument is nil.
func NewRetrievalReport(r, before *model.Retrieval) *RetrievalReport {
	metrics := func(r *model.Retrieval) jobjson.Metrics {
		return jobjson.MetricsOf(map[string]float64{"ndcg@10": r.NDCG, "mrr@10": r.MRR, "recall@10": r.Recall})
	}
	if r == nil {
		return nil
	}
	report := &RetrievalReport{Queries: r.Queries, Documents: r.Documents, Metrics: metrics(r), Tied: r.Tied}
	if before != nil {
		report.Before = metrics(before)
	}
	return report
}

// Print prints the metrics as a table. It does nothing for a nil report.
func (r *RetrievalReport) Print(out io.Writer) error {
	if r == nil {
		return nil
	}
	fmt.Fprintf(out, "retrieval: %s, %s\n", display.Count(r.Queries, "query", "queries"), display.Count(r.Documents, "document", "documents"))
	if r.Tied > 0 {
		display.Warn(out, fmt.Sprintf("warning: the metrics may be too low. For %s of the queries, a relevant document has exactly the "+
			"same score as another document, and ties count against it. Remove duplicates, or use a model "+
			"whose tokenizer can tell the documents apart", display.Thousands(r.Tied)))
	}
	var rows [][]string
	if r.Before != nil {
		rows = append(rows, []string{"", "BEFORE", "AFTER"})
	}
	for _, name := range []string{"ndcg@10", "mrr@10", "recall@10"} {
		row := []string{name}
		if r.Before != nil {
			row = append(row, fmt.Sprintf("%.4f", float64(r.Before[name])))
		}
		rows = append(rows, append(row, fmt.Sprintf("%.4f", float64(r.Metrics[name]))))
	}
	return display.Table(out, rows)
}
