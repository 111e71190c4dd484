package intake

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// benchmarkSetting marks a job in the log, in a form that coordinators of release 0.8 read. No job file has such a field.
const benchmarkSetting = "benchmark=true"

// IsBenchmark reports whether a job was submitted with a pb.Benchmark.
func IsBenchmark(j *cluster.Job) bool { return slices.Contains(j.Settings, benchmarkSetting) }

// shorten returns the first steps of a resolved job, on its training records alone. The section data stays as it is,
// so the records, their encoding and their cache are those of the whole job.
func shorten(j *prepare.Job, b *pb.Benchmark) (*prepare.Job, error) {
	if b.Steps < 1 || j.Spec.FeedSteps > 0 {
		return nil, errors.New("a benchmark needs at least one step, and a job without the field feed")
	}

	all, _ := j.Length()
	spec, err := resolve.Benchmark(j.Spec, j.Plan, all, int(b.Steps), int(b.Workers))
	if err != nil {
		return nil, err
	}

	train := *j.Train.Manifest
	train.Refit = nil
	short, err := prepare.FitOutline(spec, j.Root, dataset.Manifests{Train: &train})
	if err != nil {
		return nil, err
	}
	short.Data, short.Start = j.Data, j.Start // fitting does not read what these describe
	return short, nil
}
