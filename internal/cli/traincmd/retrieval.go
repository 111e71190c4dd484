package traincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// mayRank reports whether a job might train an embedding model or a reranker. It looks only at the job's fields, and
// reads no files.
func mayRank(spec *job.Spec) bool {
	table, ok := spec.Data.Options.(*dataset.CSV)
	if !ok {
		return spec.TakesStartModel()
	}
	texts := 0
	for _, kind := range table.Columns {
		if kind == "text" {
			texts++
		}
	}
	return texts > 1 || spec.TakesStartModel()
}

// openCorpus validates --corpus as far as possible before training starts, and opens the retriever.
func (t *trainCommand) openCorpus(ctx context.Context, spec *job.Spec) error {
	switch c := &t.corpus; {
	case c.Dir == "" || spec.TakesStartModel():
	case !mayRank(spec):
		return usererr.Usage(errors.New("--corpus only applies to jobs that train text embeddings or a reranker; such jobs have two or more columns of type text"))
	case spec.Contrastive() && c.RetrieverName != "":
		return usererr.Usage(errors.New("--retriever only applies to a reranker, but this job trains an embedding model; leave out --retriever"))
	case !spec.Contrastive() && c.RetrieverName == "":
		return usererr.Usage(errors.New("--retriever is required to evaluate a reranker on --corpus; " +
			"give the model that retrieves the candidates to rerank"))
	}
	return t.corpus.Open(ctx, model.Options{}, t.On.Log)
}

// measureRetrieval computes retrieval metrics for the trained model and for the model that the job started from. It
// uses --corpus if given, and otherwise the test or validation records. The model has already been saved, so a failure
// is only a warning.
func (t *trainCommand) measureRetrieval(ctx context.Context, spec *job.Spec, root string) *runner.RetrievalReport {
	if !mayRank(spec) || t.corpus.Dir == "" && spec.Data.Test.IsZero() && spec.Data.Validation.IsZero() {
		return nil
	}
	after, before, err := t.rank(ctx, spec, root)
	if err != nil {
		display.Warn(t.On.Log, fmt.Sprint("lockstep: warning: some retrieval metrics could not be computed: ", err))
	}
	return runner.NewRetrievalReport(after, before)
}

func (t *trainCommand) rank(ctx context.Context, spec *job.Spec, root string) (after, before *model.Retrieval, err error) {
	var c *jobfile.Checked
	measure := func(m *model.Model, err error) (*model.Retrieval, error) {
		if err != nil {
			return nil, err
		}
		defer m.Close()
		if !m.Ranks() && t.corpus.Dir == "" {
			return nil, nil
		}
		if c == nil {
			if c, err = jobfile.CheckData(ctx, spec, root); err != nil {
				return nil, err
			}
		}
		if t.corpus.Dir != "" {
			return m.RankCorpus(ctx, t.corpus.Corpus)
		}
		s, err := dataset.StreamSplit(c.Spec.Data, c.Root, cmp.Or(c.Test, c.Valid))
		if err != nil {
			return nil, err
		}
		return m.RankStream(ctx, s)
	}
	after, err = measure(model.Open(t.Out, model.Options{Kinds: t.File.Reader.Kinds}))
	if after == nil {
		return nil, nil, err
	}
	j, err := c.Job.WithWeights()
	if err == nil {
		before, err = measure(model.New(model.Parts{Name: spec.Name, Job: c.Spec, Data: c.Train, Plan: j.Inference}, model.Options{}))
	}
	return after, before, err
}
