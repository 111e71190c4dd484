package jobfile

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/estimate"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/weights"
)

// Checked is a job file that fits its data.
type Checked struct {
	Job          *prepare.Job
	Spec         *job.Spec
	Given        *job.Spec // as a coordinator would get it
	Root         string
	Train        *shard.Manifest
	Test, Valid  *shard.Manifest // nil if there is none
	Plan         *nn.Plan
	Start        *weights.Report // nil if the job has no start section
	Steps        int             // per epoch
	Warnings     []dataset.Warning
	Automatic    bool
	Table        *profile.Table   // of an automatic job; may be nil
	Duration     *estimate.Report // may be nil
	ClusterNotes []string         // compare the job with a running cluster
}

// Check reads the data of a job and fits the network to them, as a coordinator does
// when the job is submitted.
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

// CheckData reads the data of a job below root, and fits the network to it.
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
