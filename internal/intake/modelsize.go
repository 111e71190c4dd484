package intake

import (
	"crypto/sha256"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// modelSize estimates the disk space, in bytes, that the coordinators need for a job's trained model. It also returns
// the model's base, the pretrained files whose frozen weights the model shares. The base is included in the size. The
// estimate is exact for a float32 model that has no base and no held-out results.
func modelSize(j *prepare.Job) (size int64, base cluster.Base, err error) {
	provenance, err := model.ProvenanceOf(j)
	if err != nil {
		return 0, base, err
	}
	metadata, err := provenance.Metadata(j.Spec, j.Train.Manifest)
	if err != nil {
		return 0, base, err
	}

	// Start from the size that the file would have with all tensors in float32.
	var entries []safetensors.Entry
	for _, t := range j.Plan.Tensors() {
		e := safetensors.Entry{Name: t.Name, DType: safetensors.F32, Shape: t.Shape, Size: 4}
		for _, n := range t.Shape {
			e.Size *= int64(n)
		}
		entries, size = append(entries, e), size+e.Size
	}

	// Subtract the bytes that bfloat16 tensors save. If at least half of the remaining bytes are frozen weights, the
	// model shares them with the files that it started from.
	header, saved := int64(len(safetensors.HeaderOf(entries, metadata))), 2*j.Plan.Cost(nil).BF16
	frozen := 4*int64(j.Plan.Parameters()-j.Plan.Trained()) - saved
	size -= saved
	if 2*frozen >= size {
		base = baseOf(j)
	}
	// The pretrained files that the model builds on may hold more tensors than the job uses, or fewer. Count any
	// excess.
	if base.Bytes > 0 {
		size += max(base.Bytes-frozen, 0)
	}
	// Allow for the evaluation results in the model file, and for the manifest of a model that is stored as a delta
	// from its pretrained files. Both grow with the size of the safetensors header.
	if frozen > 0 || j.Validation != nil || j.Test != nil {
		header *= 3
	}
	return header + size, base, nil
}

// baseOf describes the files with which the model of a job can share its frozen weights.
func baseOf(j *prepare.Job) (base cluster.Base) {
	sums, sources := j.Spec.Start.SHA256, weights.Sources(j.Spec, j.Root)
	for _, p := range j.Spec.Pretrained {
		sums += p.SHA256
	}
	seen := map[string]bool{}
	for _, f := range sources.Files {
		if info, err := sources.Scope.Stat(f.Path); err == nil && !seen[f.Path] {
			seen[f.Path] = true
			base = cluster.Base{ID: fmt.Sprintf("%.8x", sha256.Sum256([]byte(sums))), Bytes: base.Bytes + info.Size()}
		}
	}
	return base
}
