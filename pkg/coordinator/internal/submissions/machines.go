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

// expansion is a request without "machines: all".
type expansion struct {
	request  *pb.SubmitRequest
	notes    []string
	borrowed bool // its scale is that of an earlier job, and serves only to continue it
}

// expandMachines returns a request in which a last override replaces "machines: all", with a note for the user.
// Other requests stay as they are. tried is as in calls.Planned.
func (s *Service) expandMachines(ctx context.Context, r *pb.SubmitRequest, tried []string) (expansion, error) {
	mentions := func(text string) bool { return strings.Contains(text, "machines") } // spares most jobs a child process
	if r.DataRoot == blobstore.Unsent || !mentions(string(r.JobYaml)) && !slices.ContainsFunc(r.Overrides, mentions) {
		return expansion{request: r}, nil
	}
	head, err := s.Intake.Read(ctx, intake.Request{Job: r})
	if err != nil || !head.AllMachines { // the check reports the error
		return expansion{request: r}, nil
	}

	r = proto.CloneOf(r)
	for _, j := range s.State.Clone().Recent() {
		if r.RequestId != "" && j.RequestID == r.RequestId && j.Owner == auth.UserOf(ctx).Name && len(j.Settings) > 0 {
			r.Overrides = append(r.Overrides, j.Settings[len(j.Settings)-1]) // a retry is the same job, even if the workers have changed
			return expansion{request: r}, nil
		}
	}

	r.CallDigest = calls.Key(fmt.Sprintf("%q %q", r.JobYaml, r.Overrides))
	if j := calls.Planned(s.State.Clone(), auth.UserOf(ctx).Name, r, tried...); j != nil {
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
