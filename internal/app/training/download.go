package training

import (
	"context"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/app/home"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/runlog"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// derivedModel describes Out, which has its default name. It returns nil if the command line has named the job.
func (t *Training) derivedModel(spec *job.Spec, root string) *outfile.DerivedModel {
	m := &outfile.DerivedModel{Path: t.Out}
	m.Data, m.Job = t.File.Origin(spec, root)
	if m.Data == "" {
		return nil
	}
	if h, err := home.Open(); err == nil {
		m.Records = filepath.Join(h.Dir, "origins")
	}
	return m
}

// download writes the model of a job to Out, and returns the path of the run's copy, if there is one.
// The model of other data is moved aside only now, so that a training that fails leaves it in place.
func (t *Training) download(ctx context.Context, c *runner.Conn, id string, k *runlog.Log) (runCopy string, err error) {
	if t.derived != nil {
		if err := t.derived.MoveOtherAside(t.On.Log); err != nil {
			return "", err
		}
	}
	runCopy, err = k.Download(ctx, outfile.From(c.Client, t.File.Reader.Decoding.Cache, t.WithoutBase), id, t.Out)
	if err == nil && t.derived != nil {
		t.derived.Remember()
	}
	return runCopy, err
}
