// Package verify checks that a model is reproducible, for `lockstep verify` and pkg/lockstep. It retrains the model
// from the job that is recorded in the model file, and compares the two files. The data files are found by their
// content, because a model records no paths.
//
// The search for the data examines up to 64 files and folders, at most three levels below the data root. A model cannot
// be verified if its training was continued on a later release that is known to compute differently.
package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/format/selftest"
	"github.com/lockstep-ml/lockstep/internal/history/provenance"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Verification retrains a model from its recorded job, and compares the result with the original.
type Verification struct {
	On       runner.Target
	Sources  provenance.Sources
	DataOnly bool            // DataOnly checks only the data and the base model, without retraining.
	Labels   []string        // Labels lists the labels that a cluster's workers must have to run the job.
	Observe  runner.Observer // Observe, if not nil, receives the progress of the retraining.
}

// Read reads a model file and its provenance. The caller closes the file.
func Read(path string) (*model.File, *model.Provenance, error) {
	// Do not load the weights into memory, because a model that was trained in int8 may not fit.
	file, err := model.ReadFileFor(path, "")
	if err != nil {
		return nil, nil, usererr.Usage(err)
	}
	p, err := file.Provenance()
	if err != nil {
		file.Close() // The file was only read, so the error from Close does not matter.
		return nil, nil, usererr.Usage(err)
	}
	return file, p, nil
}

// Run verifies a model file against its provenance. It locates the data that the model was trained on, and retrains the
// model if that data is unchanged.
func (v *Verification) Run(ctx context.Context, file *model.File, p *model.Provenance) (*Verdict, error) {
	if p.BatchesSHA256 != "" {
		return nil, usererr.Usage(usererr.Hint(
			fmt.Errorf("cannot verify this model, because it was trained on batches from a script's data loader, and those batches "+
				"were not saved. The model has batches_sha256 %s and weights_sha256 %s", p.BatchesSHA256, file.SHA256),
			"run the script again with the same data and seed, and compare both hashes: "+
				"equal batches and settings give equal weights. A job written by lockstep.torch.save keeps its batches, "+
				"and needs no script"))
	}

	ctx = digest.Reread(ctx) // Hash every file again, so that the verdict does not depend on cached digests.
	// Run the self-test first. If this build computes wrongly, a mismatch proves nothing about the model.
	selfTest := selftest.Run()
	if selfTest != nil {
		fmt.Fprintln(v.On.Log, "warning:", selfTest)
	}

	// Reconstruct the job with the data rules and defaults that it had during training.
	spec, err := provenance.Job(v.On.Reader, p, v.Sources)
	if err != nil {
		return nil, usererr.Usage(err)
	}
	if spec, err = stateRules(file.KeepRules(spec)); err != nil {
		return nil, err
	}
	if spec, err = provenance.AsTrained(spec, p.Edition); err != nil {
		return nil, err
	}
	// Reject a model that retraining could not reproduce, unless only its data is to be checked.
	if !v.DataOnly && p.Edition > edition.Newest {
		return nil, usererr.Usage(fmt.Errorf("the model was trained with numerics edition %d, but this release of lockstep supports only editions up to %d: install a newer release", p.Edition, edition.Newest))
	}
	if !v.DataOnly && p.UnfinishedAt > 0 {
		return nil, usererr.Usage(fmt.Errorf("cannot verify an unfinished model: it was saved after step %d of an interrupted "+
			"training, so training its job again would give a different model. Use --data-only to check only its training data",
			p.UnfinishedAt))
	}
	if !v.DataOnly && !spec.Exact {
		return nil, usererr.Usage(errors.New("cannot verify a model that was trained with `arithmetic: fast`, " +
			"because such training is not reproducible on other clusters. Use --data-only to check only its training data"))
	}
	root, err := filepath.Abs(v.Sources.Root)
	if err != nil {
		return nil, err
	}
	if spec, err = jobfile.Pin(ctx, spec, root, v.On.Log); err != nil {
		return nil, err
	}
	reading, end := display.Reading(ctx, v.On.Log)
	j, err := provenance.Locate(reading, spec, root, p)
	end()
	result := &Verdict{WeightsSHA256: file.SHA256, Edition: p.Edition, Files: map[string]string{}}
	// If the job can no longer read its table, report that as the result of the verification, and not as an error of
	// the command.
	if table, ok := errors.AsType[*provenance.Unreadable](err); ok {
		fmt.Fprintf(v.On.Log, "%s: %s\n", table.Field, table.File)
		result.Files[table.Field], result.Differences = table.File, table.Differences
		result.changedField = table.Field
		result.decide(selfTest)
		return result, nil
	}
	changed, misfits := errors.AsType[*provenance.Changed](err)
	if misfits {
		j = changed.Data
	} else if err != nil {
		return nil, usererr.Usage(v.Sources.Explain(err))
	}

	var fit *shard.Fit
	// Ignore the error: if the model's data description is unreadable, comparing with the retrained model reveals that.
	if data, err := file.Data(); err == nil {
		fit = &data.Fit
	}
	result.Differences = provenance.Compare(j, p, fit)
	result.changedField = provenance.ChangedField(j, p)
	for _, fields := range []iter.Seq2[string, string]{j.Spec.Data.Fields(), j.Spec.Start.Fields(), j.Spec.Models()} {
		for field, name := range fields {
			result.Files[field] = cmp.Or(result.Files[field], name)
			fmt.Fprintf(v.On.Log, "%s: %s\n", field, name)
		}
	}

	absent := absentColumns(spec, j)
	for _, name := range absent {
		fmt.Fprintf(v.On.Log, "data.train lacks the column %q, which does not count, because the job ignores it\n", name)
	}

	if misfits { // The recorded network does not fit the changed data, so it cannot be retrained.
		result.decide(selfTest)
		return result, nil
	}
	if len(result.Differences) > 0 {
		result.Reasons = edition.RecordReasons(p.Edition, provenance.Traits(j))
	} else if !v.DataOnly {
		err := v.retrain(ctx, j, func(again *model.File) error {
			if len(absent) == 0 {
				result.compare(file, again, j)
				return nil
			}
			// The current table lacks some columns that the job ignores, so the retrained model's metadata lacks them
			// too. Add them back before comparing the two model files.
			path := again.Path + ".restored"
			if err := restoreColumns(path, again, j, spec, p); err != nil {
				return err
			}
			return withModel(path, func(restored *model.File) error {
				result.compare(file, restored, j)
				return nil
			})
		})
		if err != nil {
			return nil, err
		}
	}
	result.decide(selfTest)
	return result, nil
}

// stateRules sets the job's data.rules explicitly if it starts from initial weights. Otherwise it could inherit rules
// from those weights that it did not have in the original training.
func stateRules(spec *job.Spec) (*job.Spec, error) {
	if spec.Start.Weights == "" || spec.Data.Rules() == 0 {
		return spec, nil
	}
	return spec.With(job.Setting{Path: "data.rules", Value: spec.Data.Rules()})
}

// retrain trains the job, and passes the resulting model file to the callback.
func (v *Verification) retrain(ctx context.Context, j *prepare.Job, use func(*model.File) error) error {
	dir, err := os.MkdirTemp("", "lockstep-verify-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	spec, err := j.Spec.With(job.Setting{Path: "name", Value: "verify"})
	if err != nil {
		return err
	}
	path, request := filepath.Join(dir, "model.safetensors"), &pb.SubmitRequest{JobYaml: spec.Text(), FileName: "verify", DataRoot: j.Root}
	if !v.On.Remote {
		if err := v.On.CountWorkers(spec, j.Root, j); err != nil {
			return err
		}
	} else if len(v.Labels) > 0 {
		request.Overrides = []string{"workers.labels=" + strconv.Quote(strings.Join(v.Labels, ","))}
	}
	if v.On.Launch != nil { // Continue the retraining if an earlier launch was interrupted.
		v.On.Attach = runner.AttachCancelled
	}
	err = v.On.With(ctx, func(ctx context.Context, c *runner.Conn) error {
		if err := v.checkLabels(ctx, c); err != nil {
			return err
		}
		answer, err := c.Queue(ctx, spec, request)
		if err != nil {
			return err
		}
		ended, err := c.Await(ctx, answer.GetJobId(), v.Observe)
		if err = cmp.Or(err, runner.Outcome(ended)); err != nil {
			return err
		}
		if err := outfile.Download(ctx, c.Client, answer.GetJobId(), path); err != nil || v.On.Launch == nil {
			return err
		}
		// Delete the job, so that `lockstep run` does not save its model, and the next verification trains again.
		return c.Delete(ctx, answer.GetJobId())
	})
	if err != nil {
		return err
	}
	return withModel(path, use)
}

// withModel opens the model file at path, passes it to the callback, and closes it.
func withModel(path string, use func(*model.File) error) error {
	file, err := model.ReadFileFor(path, "")
	if err != nil {
		return err
	}
	defer file.Close() // The file is only read, so the error from Close does not matter.

	return use(file)
}

// checkLabels returns an error if the cluster's workers have labels but the user has not specified which are required.
// Labels restrict which workers may receive the data, and a model does not record the labels that its job required.
func (v *Verification) checkLabels(ctx context.Context, c *runner.Conn) error {
	if !v.On.Remote || v.Labels != nil {
		return nil
	}
	nodes, err := c.Nodes(ctx)
	for _, w := range nodes.GetWorkers() {
		if len(w.GetLabels()) > 0 {
			return usererr.Usage(fmt.Errorf(`some workers of this cluster have labels, but the model does not record which labels a worker needs to receive its data: add --require %s, or --require "" for any worker`, w.GetLabels()[0]))
		}
	}
	return err
}
