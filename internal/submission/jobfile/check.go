package jobfile

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/submission/estimate"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Checked is a job that has been validated against its data, together with what the validation found out.
type Checked struct {
	Job   *prepare.Job
	Spec  *job.Spec
	Given *job.Spec // Given is the job before it was fitted to the data, as it would be submitted to a coordinator.
	Root  string
	Train *shard.Manifest
	// Test and Valid describe the test and validation sets. Each is nil if the job has no such set.
	Test, Valid  *shard.Manifest
	Plan         *nn.Plan
	Start        *weights.Report // Start describes the initial weights. It is nil if the job has no start section.
	Steps        int             // steps per epoch
	Warnings     []dataset.Warning
	Automatic    bool
	Table        *profile.Table     // Table is the column profile of a job that was derived automatically from a table. It may be nil.
	NewValues    *prepare.NewValues // NewValues is the plan for a score on new values. It may be nil.
	Duration     *estimate.Report   // Duration is the predicted training time. It may be nil.
	ClusterNotes []string           // ClusterNotes are remarks on how the job would fit a running cluster.
}

// Check loads a job, reads its data, and plans the network for the data's shapes. A coordinator does the same when the
// job is submitted.
func Check(ctx context.Context, f *File) (*Checked, error) {
	spec, request, err := f.Read(ctx)
	if err != nil {
		return nil, err
	}
	c, err := CheckData(ctx, spec, request.GetDataRoot())
	if err == nil {
		c.Automatic, c.Table = f.Completed, f.Table
	}
	return c, err
}

// CheckData is like [Check] for a job that is already loaded. Relative data paths are resolved against root.
func CheckData(ctx context.Context, spec *job.Spec, root string) (*Checked, error) {
	j, err := prepare.Outline(ctx, spec, root)
	if err != nil {
		return nil, usererr.Usage(err)
	}
	c := &Checked{Job: j, Spec: j.Spec, Given: spec, Root: j.Root, Train: j.Train.Manifest, Plan: j.Plan, Start: j.Start, Steps: j.StepsPerEpoch(), Warnings: j.Warnings()}
	for i, w := range c.Warnings {
		c.Warnings[i].Message = display.SpellOut(ctx, w.Message)
	}
	if j.Test != nil {
		c.Test = j.Test.Manifest
	}
	if j.Validation != nil {
		c.Valid = j.Validation.Manifest
	}
	return c, nil
}
