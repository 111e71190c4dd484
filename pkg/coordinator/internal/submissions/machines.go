package submissions

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// expansion is a request in which the setting "machines: all" has been replaced with a concrete plan.
type expansion struct {
	request *pb.SubmitRequest
	notes   []string
	// borrowed is true if the plan for "machines: all" was copied from an earlier job. Such a plan is valid only if the
	// request turns out to continue that job.
	borrowed bool
}

// expandMachines resolves the setting "machines: all". It appends an override with a concrete plan for this cluster,
// and adds a note for the user. Requests without that setting are returned unchanged. tried lists plans of earlier jobs
// that must not be reused.
func (s *Service) expandMachines(ctx context.Context, r *pb.SubmitRequest, tried []string) (expansion, error) {
	// A plain text search first saves most jobs the cost of starting a child process to parse the job file.
	mentions := func(text string) bool { return strings.Contains(text, "machines") }
	if r.DataRoot == blobstore.Unsent || !mentions(string(r.JobYaml)) && !slices.ContainsFunc(r.Overrides, mentions) {
		return expansion{request: r}, nil
	}
	head, err := s.Intake.Read(ctx, intake.Request{Job: r})
	if err != nil || !head.AllMachines { // Ignore a parse error here, because validation reports it later.
		return expansion{request: r}, nil
	}

	r = proto.CloneOf(r)
	for _, j := range s.State.Clone().Recent() {
		if r.RequestId != "" && j.RequestID == r.RequestId && j.Owner == auth.UserOf(ctx).Name && len(j.Settings) > 0 {
			// Reuse the plan of the first attempt, so that a retry describes the same job even if the workers have
			// changed.
			r.Overrides = append(r.Overrides, j.Settings[len(j.Settings)-1])
			return expansion{request: r}, nil
		}
	}

	// If the user is running the same command again, reuse the earlier job's plan, so that the request can continue
	// that job.
	r.CallDigest = calls.Key(fmt.Sprintf("%q %q", r.JobYaml, r.Overrides))
	if j := s.Planned(ctx, r, tried...); j != nil {
		r.Overrides, r.ScaleOverride = append(r.Overrides, j.Call.Scale), j.Call.Scale
		note := fmt.Sprintf("the plan for all machines is taken from %s, which the same call has started: %s", j.ID, j.Call.Scale)
		return expansion{request: r, notes: []string{note}, borrowed: true}, nil
	}

	workers, err := s.Survey(ctx, &pb.SurveyRequest{Labels: head.Labels, Dataset: head.Dataset, Probe: true})
	if err != nil {
		return expansion{}, err
	}
	if head, err = s.Intake.Read(ctx, intake.Request{Job: r, Cluster: workers}); err != nil {
		return expansion{}, jobcheck.Refusal(err)
	}
	r.Overrides, r.ScaleOverride = append(r.Overrides, head.ScaleOverride), head.ScaleOverride
	return expansion{request: r, notes: []string{head.ScaleNote}}, nil
}
