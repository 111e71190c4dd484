package training

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/resume"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// Unfinished describes a model that was written from the checkpoint of an interrupted training. It is the output of
// `lockstep train --unfinished --json`.
type Unfinished struct {
	State         string `json:"state"`
	Steps         int64  `json:"steps"`
	Total         int64  `json:"-"` // total steps of the job
	Model         string `json:"model"`
	WeightsSHA256 string `json:"weights_sha256"`
}

// WriteUnfinished writes a model from the checkpoint of the job's interrupted training. The training can still be
// resumed afterwards.
func (t *Training) WriteUnfinished(ctx context.Context, spec *job.Spec, root string) (_ *Unfinished, err error) {
	if t.Resume.Fresh || t.Resume.Dir == NoCheckpoints {
		return nil, usererr.Usage(errors.New("--unfinished needs a checkpoint: leave out --fresh and --checkpoint-dir none"))
	}
	if t.WithoutBase {
		return nil, usererr.Usage(errors.New("--unfinished writes a self-contained model: leave out --without-base"))
	}
	out := t.Out
	var origin *outfile.Origin
	if out == "" {
		out = outfile.DefaultModel(t.File.ModelName(spec)+"-unfinished", spec, root, t.On.Log)
		origin = &outfile.Origin{Source: t.File.Path}
	}
	if err := cmp.Or(t.guard(ctx, out, spec, root), outfile.CheckModel(ctx, out)); err != nil {
		return nil, err
	}
	store, next, err := t.Resume.identify(ctx, &t.File, t.Runs, spec, root, t.On.Log)
	if err != nil {
		return nil, err
	}
	kept, err := store.Continue(ctx, next)
	switch {
	case errors.Is(err, resume.ErrRunning):
		return nil, usererr.Hint(err, "stop it with Ctrl-C first; it can continue afterwards")
	case err != nil:
		return nil, err
	case kept == nil:
		return nil, usererr.Usage(usererr.Hint(fmt.Errorf("%s has no interrupted training of this job", store.Dir), "the job file, --set and the data must be those of that training"))
	}
	defer func() { err = errors.Join(err, kept.Release()) }()
	if kept.Inherited != nil {
		spec = kept.Inherited.Spec
	}
	reading, end := display.Reading(ctx, t.On.Log)
	j, err := prepare.New(reading, spec, root)
	end()
	if err != nil {
		return nil, usererr.Usage(err)
	}
	if t.Planned != nil && j.Spec.Scale != nil {
		t.Planned(j.Spec, j.StepsPerEpoch())
	}

	r := &Unfinished{State: "unfinished", Steps: kept.Step(), Total: kept.Steps, Model: out}
	err = origin.Write(ctx, out, t.On.Log, func() error {
		return outfile.WriteModel(ctx, out, func(w io.Writer) (err error) {
			r.WeightsSHA256, err = kept.WriteModel(w, j)
			return err
		})
	})
	return r, err
}
