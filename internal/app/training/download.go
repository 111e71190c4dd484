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

// derivedModel describes the origin of a model file that has its default name, so that it does not overwrite a model of
// different data. It returns nil if the user set the job's name on the command line.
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

// download writes a job's model to t.Out. It returns the path of the additional copy in the run history, if there is
// one.
//
// An existing model that was trained on different data is moved aside only at this point, so that a failed training
// leaves it in place.
func (t *Training) download(ctx context.Context, c *runner.Conn, id string, runLog *runlog.Log) (runCopy string, err error) {
	if t.derived != nil {
		if err := t.derived.MoveOtherAside(t.On.Log); err != nil {
			return "", err
		}
	}
	runCopy, err = runLog.Download(ctx, outfile.From(c.Client, t.File.Reader.Decoding.Cache, t.WithoutBase), id, t.Out)
	if err == nil && t.derived != nil {
		t.derived.Remember()
	}
	return runCopy, err
}
