package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/app/resume"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// unfinishedResult is the output of train --unfinished --json.
type unfinishedResult struct {
	State         string `json:"state"`
	Steps         int64  `json:"steps"`
	Model         string `json:"model"`
	WeightsSHA256 string `json:"weights_sha256"`
}

// writeUnfinished writes the model that the interrupted training of a job has reached. The training
// can still be continued.
func (t *training) writeUnfinished(ctx context.Context, spec *job.Spec, root string, stdout, stderr io.Writer) (err error) {
	if t.resume.fresh || t.resume.dir == noCheckpoints {
		return usageError{errors.New("--unfinished needs a checkpoint: leave out --fresh and --checkpoint-dir none")}
	}
	out := t.out
	if out == "" {
		out = defaultModelFile(spec.Name+"-unfinished", spec, root, stderr)
	}
	if err := checkModel(ctx, out); err != nil {
		return err
	}
	store, id, err := t.resume.identify(ctx, t.file.path, spec, root, stderr)
	if err != nil {
		return err
	}
	kept, err := store.Find(ctx, id)
	switch {
	case errors.Is(err, resume.ErrRunning):
		return hint{err, "stop it with Ctrl-C first; it can continue afterwards"}
	case err != nil:
		return err
	case kept == nil:
		return usageError{hint{fmt.Errorf("%s has no interrupted training of this job", store.Dir), "the job file, --set, the data and the edition must be those of that training"}}
	}
	defer func() { err = errors.Join(err, kept.Release()) }()
	reading, end := showReading(ctx, stderr)
	j, err := prepare.New(reading, spec, root)
	end()
	if err != nil {
		return usageError{err}
	}
	r := unfinishedResult{State: "unfinished", Steps: kept.Step(), Model: out}
	err = writeModel(ctx, out, func(w io.Writer) (err error) {
		r.WeightsSHA256, err = kept.WriteModel(w, j)
		return err
	})
	if err != nil {
		return err
	}
	if t.asJSON {
		return jsonLine(stdout, r)
	}
	_, err = fmt.Fprintf(stdout, "unfinished: %d of %d steps; without --unfinished, training continues\nweights sha256:%s\nmodel %s\n", r.Steps, kept.Steps, r.WeightsSHA256, out)
	return err
}
