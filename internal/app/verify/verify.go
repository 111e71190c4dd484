// Package verify trains a model again from its provenance and compares the two files, for
// `lockstep verify` and pkg/lockstep. It finds the data by their content.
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

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/provenance"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/format/selftest"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Verification trains a model again and compares the result with it.
type Verification struct {
	On       runner.Target
	Sources  provenance.Sources
	DataOnly bool            // only check the data and the base model
	Labels   []string        // that the workers of a cluster must have
	Observe  runner.Observer // may be nil
}

// Read reads a model file and its provenance. The caller closes the file.
func Read(path string) (*model.File, *model.Provenance, error) {
	file, err := model.ReadFileFor(path, "") // a model in int8 may be larger than memory
	if err != nil {
		return nil, nil, usererr.Usage(err)
	}
	p, err := file.Provenance()
	if err != nil {
		file.Close() // read only: nothing can be lost
		return nil, nil, usererr.Usage(err)
	}
	return file, p, nil
}

// Run finds the data that p records and, if they are the same, trains the job of file again.
func (v *Verification) Run(ctx context.Context, file *model.File, p *model.Provenance) (*Verdict, error) {
	if p.BatchesSHA256 != "" {
		return nil, usererr.Usage(usererr.Hint(
			fmt.Errorf("a loader fed this model's batches, and they were not kept: verifying it needs the script, with its data and its seed. The model has batches_sha256 %s and weights_sha256 %s", p.BatchesSHA256, file.SHA256),
			"run the script again, and compare both: equal batches and settings give equal weights. A job of lockstep.torch.save keeps its batches, and needs no script"))
	}

	ctx = digest.Reread(ctx) // a verdict rests on no remembered digest
	selfTest := selftest.Run()
	if selfTest != nil {
		fmt.Fprintln(v.On.Log, "warning:", selfTest)
	}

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
	if !v.DataOnly && p.Edition > edition.Newest {
		return nil, usererr.Usage(fmt.Errorf("the model is of edition %d, and this program computes editions up to %d: install a newer release", p.Edition, edition.Newest))
	}
	if !v.DataOnly && p.UnfinishedAt > 0 {
		return nil, usererr.Usage(fmt.Errorf("the model is unfinished: it was taken after step %d of an interrupted training, so its job gives another; --data-only checks its data", p.UnfinishedAt))
	}
	if !v.DataOnly && !spec.Exact {
		return nil, usererr.Usage(errors.New("the model was trained with `arithmetic: fast`, whose result depends on the cluster; --data-only checks its data"))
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
	if data, err := file.Data(); err == nil { // otherwise the new model will show the difference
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

	if misfits { // there is no network to train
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

// stateRules keeps a job from inheriting rules that it did not have in training.
func stateRules(spec *job.Spec) (*job.Spec, error) {
	if spec.Start.Weights == "" || spec.Data.Rules() == 0 {
		return spec, nil
	}
	return spec.With(job.Setting{Path: "data.rules", Value: spec.Data.Rules()})
}

// retrain trains the job, and calls use with its model.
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
	path, request := filepath.Join(dir, "model.safetensors"), &pb.SubmitRequest{JobYaml: resolve.Text(spec), FileName: "verify", DataRoot: j.Root}
	if !v.On.Remote {
		if err := v.On.CountWorkers(ctx, spec, j.Root, j); err != nil {
			return err
		}
	} else if len(v.Labels) > 0 {
		request.Overrides = []string{"workers.labels=" + strconv.Quote(strings.Join(v.Labels, ","))}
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
		return outfile.Download(ctx, c.Client, answer.GetJobId(), path)
	})
	if err != nil {
		return err
	}
	return withModel(path, use)
}

// withModel calls use with the model file at path.
func withModel(path string, use func(*model.File) error) error {
	file, err := model.ReadFileFor(path, "")
	if err != nil {
		return err
	}
	defer file.Close() // read only: nothing can be lost

	return use(file)
}

// checkLabels makes the user of a cluster whose workers have labels say which ones may get the data. A model does not
// record what its job required.
func (v *Verification) checkLabels(ctx context.Context, c *runner.Conn) error {
	if !v.On.Remote || v.Labels != nil {
		return nil
	}
	nodes, err := c.Nodes(ctx)
	for _, w := range nodes.GetWorkers() {
		if len(w.GetLabels()) > 0 {
			return usererr.Usage(fmt.Errorf(`workers of this cluster have labels, and a model does not record which its data require: add --require %s, or --require "" for any worker`, w.GetLabels()[0]))
		}
	}
	return err
}
