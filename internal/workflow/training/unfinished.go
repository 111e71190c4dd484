package training

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/history/resume"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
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

const sameJobHint = "the job file, --set and the data must be the same as in the interrupted training"

// WriteUnfinished writes a model from the checkpoint of the job's interrupted training. The training can still be
// resumed afterwards.
func (t *Training) WriteUnfinished(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (_ *Unfinished, err error) {
	root := request.GetDataRoot()
	if t.Resume.Fresh {
		return nil, usererr.Usage(errors.New("--unfinished cannot be combined with --fresh, which deletes the checkpoint that " +
			"--unfinished reads. Remove --fresh"))
	}
	if t.Resume.Dir == NoCheckpoints && t.On.Launch == nil {
		return nil, usererr.Usage(errors.New("--unfinished cannot be combined with `--checkpoint-dir none`, because it reads a " +
			"checkpoint. Give the folder that has the checkpoint, or remove --checkpoint-dir"))
	}
	if t.WithoutBase {
		return nil, usererr.Usage(errors.New("--unfinished cannot be combined with --without-base, because it always writes a " +
			"self-contained model. Remove --without-base"))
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
	if t.On.Launch != nil {
		return t.downloadUnfinished(ctx, spec, request, out)
	}

	store, next, err := t.Resume.identify(ctx, &t.File, t.Runs, &jobfile.Job{Spec: spec, Root: root}, t.On.Log)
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
		return nil, usererr.Usage(usererr.Hint(fmt.Errorf("there is no interrupted training of this job in %s", store.Dir), sameJobHint))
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

// downloadUnfinished implements WriteUnfinished inside `lockstep run`, whose cluster has the checkpoints.
func (t *Training) downloadUnfinished(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest, out string) (*Unfinished, error) {
	r := &Unfinished{State: "unfinished", Model: out}
	return r, t.On.With(ctx, func(ctx context.Context, c *runner.Conn) error {
		id, err := c.FindInterrupted(ctx, spec, request)
		if err != nil {
			return err
		}
		if id == "" {
			return usererr.Usage(usererr.Hint(errors.New("no earlier `lockstep run` in this folder has left a checkpoint of this job"), sameJobHint))
		}

		j, err := c.Job(ctx, id)
		if err != nil {
			return err
		}
		r.Total = (&runner.SpecCache{Reader: t.File.Reader}).TotalSteps(j)
		if _, err := t.planned(ctx, c, id, spec); err != nil {
			return err
		}

		return outfile.WriteModel(ctx, out, func(w io.Writer) (err error) {
			hash := sha256.New()
			r.Steps, err = c.DownloadUnfinished(ctx, id, io.MultiWriter(w, hash))
			r.WeightsSHA256 = hex.EncodeToString(hash.Sum(nil))
			return err
		})
	})
}
