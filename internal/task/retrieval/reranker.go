package retrieval

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// relevance is the name of the target column that labelPairs adds to a reranker's job.
const relevance = "relevant"

// labelPairs rewrites a reranker job whose rows hold a query with positive and negative texts, but no target. The new
// job classifies (query, text) pairs as relevant or not. Any other job is returned unchanged.
func labelPairs(_ context.Context, spec *job.Spec, _ string) (*job.Spec, error) {
	if len(spec.Pretrained) == 0 {
		return spec, nil
	}
	entry := spec.Pretrained[0]
	if !spec.Contrastive() || spec.Has("loss") || spec.Has("data.inputs") || !entry.Last || entry.Output != pretrained.Labels && entry.Output != pretrained.Head {
		return spec, nil
	}
	d := &draft.Draft{Spec: spec}
	inputs, columns, err := pairInputs(d)
	if err != nil || len(inputs) < 3 {
		return nil, spec.Explain(nn.Error{Path: "data", Msg: "no target is set; name the column with the label in data.target. " +
			"To train a reranker without labels, list only the columns of queries, positives and negatives: " + remedy.Set("data.columns", remedy.Verbatim("{query: text, pos: text, neg: text}"))})
	}
	if spec.Data.Options.(*dataset.CSV).Columns[relevance] != "" {
		return nil, spec.Explain(nn.Error{Path: "data.columns." + relevance, Msg: "this column name is reserved for the label that lockstep gives to a " +
			"reranker's pairs; rename the column"})
	}
	var negatives []string
	for _, input := range inputs[2:] {
		negatives = append(negatives, columns[input]...)
	}
	d.Replace("data.target", relevance)
	d.Replace("data.inputs", object{"tokens": slices.Concat(columns[inputs[0]], columns[inputs[1]])})
	d.Replace("data.negatives", negatives)
	d.Set("data.normalise_target", "none")
	d.Replace("loss", draft.BinaryLoss)
	return d.Apply()
}
