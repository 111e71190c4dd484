package training

import (
	"context"
	"encoding/json"

	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// modelOrigin returns the origin of a model file that has its default name. The model replaces an earlier one of the
// same data. It also replaces one of the same job file, even if that job now reads other data.
func (t *Training) modelOrigin(spec *job.Spec, root string) *outfile.Origin {
	data, jobFile := t.File.Origin(spec, root)
	return &outfile.Origin{Data: data, Source: jobFile}
}

// trainedOn reports whether the model file at path stores the digest of the given training split.
//
// That digest covers the encoded records, which are the same for two tables that differ only in a unit or in the names
// of their categories. The encodings must therefore agree as well.
func trainedOn(path string, train *shard.Manifest) bool {
	old, err := startmodel.Read(&job.Spec{Start: job.Start{Weights: path}}, ".")
	if err != nil || train == nil || old.Splits[shard.Train].SHA256 != startmodel.Digest(train) {
		return false
	}

	encoding := func(f shard.Fit) string {
		// Marshal cannot fail, because every model file stores these values as JSON.
		text, _ := json.Marshal(shard.Fit{Columns: f.Columns, Target: f.Target, Classes: f.Classes})
		return string(text)
	}
	return encoding(old.Data.Fit) == encoding(train.Fit)
}

// download writes a job's model to t.Out. It returns the path of the additional copy in the run history, if there is
// one.
func (t *Training) download(ctx context.Context, c *runner.Conn, id string, runLog *runlog.Log) (runCopy string, err error) {
	err = t.origin.Write(ctx, t.Out, t.On.Log, func() (err error) {
		runCopy, err = runLog.Download(ctx, outfile.From(c.Client, t.File.Reader.Decoding.Cache, t.WithoutBase), id, t.Out)
		return err
	})
	return runCopy, err
}
