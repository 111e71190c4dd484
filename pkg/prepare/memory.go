package prepare

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Bounds of the defaults for a worker's memory, in bytes.
const (
	maxFeatureCache = 4 << 30
	maxActivations  = 2 << 30
)

// featureBytes returns the size of the frozen layers' output for all records that are read in every epoch.
func (j *Job) featureBytes() int64 {
	var records int64
	if len(j.Spec.Augment) == 0 {
		records = j.Train.Manifest.Records
	}
	if measured := cmp.Or(j.Validation, j.Test); measured != nil {
		records += measured.Manifest.Records
	}
	return 4 * records * int64(j.Plan.Features())
}

// FeatureCache returns the bytes that a worker with all lanes uses, at most, to cache the output of frozen layers.
func (j *Job) FeatureCache() int64 { return min(j.featureBytes(), int64(j.Spec.Workers.Features)<<20) }

// setFeatureCache has the frozen layers compute each record once: the cache has room for all, and
// a record stays in its lane, and so with its worker.
func (d *draft) setFeatureCache(j *Job) {
	if need := int(min(j.featureBytes()>>20+1, maxFeatureCache>>20)); need > d.Workers.Features {
		d.set("workers.features", need)
	}
	if j.Plan.Features() > 0 && len(d.Augment) == 0 {
		d.set("shuffle", "lane")
	}
}

// setAccumulation has a worker compute its lanes in turns if their activations are large. That
// would change the statistics of batch norm and the negatives of a contrastive loss, so such jobs are left alone.
func (d *draft) setAccumulation(j *Job) {
	perRecord := j.Plan.Memory(1, 1) - j.Plan.Memory(0, 1)
	batchNorm := slices.ContainsFunc(d.Net.Model, func(n nn.Node) bool { return n.Kind == "batch_norm" })
	if records := int(maxActivations / max(perRecord, 1)); records < d.GlobalBatch && !batchNorm && !d.Contrastive() {
		lane := (d.GlobalBatch + d.Lanes - 1) / d.Lanes
		d.set("workers.records", max(records/lane, 1)*lane)
	}
}

// MemoryNote says how much memory each worker needs, with the fewest and the most workers. It is
// empty for a job that needs less than a gigabyte and has no pretrained model.
func (j *Job) MemoryNote() string {
	s := j.Spec
	with := func(workers int) float64 {
		lanes := (s.Lanes + workers - 1) / workers
		return j.Memory(lanes) + float64(min(j.featureBytes()*int64(lanes)/int64(s.Lanes), int64(s.Workers.Features)<<20))
	}
	if len(s.Pretrained) == 0 && with(s.Workers.Min) < 1e9 {
		return ""
	}
	note := fmt.Sprintf("memory per worker: about %.1f GB", max(with(s.Workers.Min)/1e9, 0.1))
	if s.Workers.Max > s.Workers.Min {
		note += fmt.Sprintf(" with %d, %.1f GB with %d workers", s.Workers.Min, max(with(s.Workers.Max)/1e9, 0.1), s.Workers.Max)
	}
	return note
}
