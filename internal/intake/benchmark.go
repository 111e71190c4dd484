package intake

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// benchmarkSetting marks a job as a benchmark in the Raft log. It is stored among the job's settings, so that
// coordinators of release 0.8 can read the entry. No job file has such a field.
const benchmarkSetting = "benchmark=true"

// IsBenchmark reports whether a job was submitted with a pb.Benchmark.
func IsBenchmark(j *cluster.Job) bool { return slices.Contains(j.Settings, benchmarkSetting) }

// shorten turns a job into a benchmark that runs only its first steps and has only the training split. The data section
// is not changed, so the benchmark uses the same records, encoding and cache as the full job.
func shorten(j *prepare.Job, b *pb.Benchmark) (*prepare.Job, error) {
	if b.Steps < 1 {
		return nil, errors.New("a benchmark must run at least one step")
	}
	if j.Spec.FeedSteps > 0 {
		return nil, errors.New("cannot benchmark a job that gets its batches from a Python data loader (the job field feed)")
	}

	all, _ := j.Length()
	spec, err := resolve.Benchmark(j.Spec, j.Plan, all, int(b.Steps), int(b.Workers))
	if err != nil {
		return nil, err
	}
	resolved, err := spec.Resolved()
	if err != nil {
		return nil, err
	}

	train := *j.Train.Manifest
	train.Refit = nil
	short, err := prepare.FitOutline(resolved, j.Root, dataset.Manifests{Train: &train})
	if err != nil {
		return nil, err
	}
	// Copy the descriptions of the data and the starting model from the full job. FitOutline reads no files, so it has
	// not filled them in.
	short.Data, short.Start = j.Data, j.Start
	return short, nil
}
