package training

import (
	"context"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/app/home"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/runlog"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
)

// derivedModel describes a model file that is named after data. It returns nil if data is "".
func derivedModel(path, data string) *outfile.DerivedModel {
	if data == "" {
		return nil
	}
	m := &outfile.DerivedModel{Path: path, Data: data}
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
