package submissions

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// adoptEarlier handles a command that is repeated inside `lockstep run`. If this cluster has no job to continue, but the
// cluster of another launch has one, the new job starts with that job's checkpoint or model.
func (c *candidate) adoptEarlier(ctx context.Context) (*pb.SubmitResponse, error) {
	r := c.plan.request
	if c.Siblings == nil || !r.ResumeCancelled {
		return nil, nil
	}
	if c.op.Resumes == nil {
		if err := c.Siblings.Adopt(ctx, c.op, r.FindOnly); err != nil {
			return nil, c.Status(err)
		}
	} else if j, err := c.State.Job(c.op.Resumes.Job); err == nil {
		c.advice = append(c.advice, fmt.Sprintf("the job continues from step %d", j.SavedSteps()))
	}

	switch {
	case c.op.Adopts != nil:
		c.plan.borrowed = false // The plan has turned out to be this job's own.
	case r.FindOnly && c.op.Resumes != nil:
		return c.accepted(ctx, c.op, c.op.Resumes.Job, true, c.answer())
	case r.FindOnly:
		return c.answer(), nil
	}
	return nil, nil
}

// Planned is like calls.Planned, but also considers the jobs of other launches.
func (s *Service) Planned(ctx context.Context, r calls.Request, tried ...string) *cluster.Job {
	own := calls.Planned(s.State.Clone(), auth.UserOf(ctx).Name, r, tried...)
	if own != nil || !r.GetResumeCancelled() {
		return own
	}
	for _, j := range s.Siblings.Plans(calls.Key(r.GetCallDigest())) {
		if !slices.Contains(tried, j.Call.Scale) {
			return j
		}
	}
	return nil
}
