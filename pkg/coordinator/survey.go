package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// planningService implements the Planning service. Its handler runs only on the leader.
type planningService struct {
	pb.UnimplementedPlanningServer
	jobs *jobs
}

// Survey describes the workers that a job of the caller may use.
func (p *planningService) Survey(ctx context.Context, r *pb.SurveyRequest) (*pb.SurveyResponse, error) {
	if j := calls.Planned(p.jobs.c.fsm.Clone(), auth.UserOf(ctx).Name, r); j != nil {
		return &pb.SurveyResponse{EarlierJobId: j.ID, ScaleOverride: j.Call.Scale}, nil
	}

	c, err := p.jobs.survey(ctx, r)
	if err != nil {
		return nil, err
	}
	answer := &pb.SurveyResponse{
		MemoryBytes: c.Memory, Cores: int32(c.Cores), Speeds: c.Speeds,
		BitsPerSecond: c.BitsPerSecond, Source: pb.SurveyResponse_Source(c.Source), LatencyNanos: int64(c.Latency),
	}
	for _, w := range c.Slow {
		answer.Slow = append(answer.Slow, &pb.SurveyResponse_SlowWorker{Id: w.ID, Speed: w.Speed})
	}
	return answer, nil
}

// survey describes the workers, once they have had time to find a new leader. Its error is a gRPC status.
func (s *jobs) survey(ctx context.Context, r *pb.SurveyRequest) (*survey.Cluster, error) {
	l, err := s.leader()
	for err == nil && !l.readOnly && !l.view(time.Now()).Settled {
		if err := ctxtime.Sleep(ctx, pollEvery); err != nil {
			return nil, s.c.toStatus(err)
		}
		l, err = s.leader()
	}
	if err != nil {
		return nil, err
	}

	return l.surveyor.Survey(ctx, r)
}

// expansion is a request without "machines: all".
type expansion struct {
	request  *pb.SubmitRequest
	notes    []string
	borrowed bool // its scale is that of an earlier job, and serves only to continue it
}

// expandMachines returns a request in which a last override replaces "machines: all", with a note for the user.
// Other requests stay as they are. tried is as in calls.Planned.
func (s *jobs) expandMachines(ctx context.Context, r *pb.SubmitRequest, tried []string) (expansion, error) {
	mentions := func(text string) bool { return strings.Contains(text, "machines") } // spares most jobs a child process
	if r.DataRoot == blobstore.Unsent || !mentions(string(r.JobYaml)) && !slices.ContainsFunc(r.Overrides, mentions) {
		return expansion{request: r}, nil
	}
	head, err := s.c.intake.Read(ctx, intake.Request{Job: r})
	if err != nil || !head.AllMachines { // checkJob reports the error
		return expansion{request: r}, nil
	}

	r = proto.CloneOf(r)
	for _, j := range s.c.fsm.Clone().Recent() {
		if r.RequestId != "" && j.RequestID == r.RequestId && j.Owner == auth.UserOf(ctx).Name && len(j.Settings) > 0 {
			r.Overrides = append(r.Overrides, j.Settings[len(j.Settings)-1]) // a retry is the same job, even if the workers have changed
			return expansion{request: r}, nil
		}
	}

	r.CallDigest = calls.Key(fmt.Sprintf("%q %q", r.JobYaml, r.Overrides))
	if j := calls.Planned(s.c.fsm.Clone(), auth.UserOf(ctx).Name, r, tried...); j != nil {
		r.Overrides, r.ScaleOverride = append(r.Overrides, j.Call.Scale), j.Call.Scale
		note := fmt.Sprintf("the plan for all machines is taken from %s, which the same call has started: %s", j.ID, j.Call.Scale)
		return expansion{request: r, notes: []string{note}, borrowed: true}, nil
	}

	workers, err := s.survey(ctx, &pb.SurveyRequest{Labels: head.Labels, Dataset: head.Dataset, Probe: true})
	if err != nil {
		return expansion{}, err
	}
	if head, err = s.c.intake.Read(ctx, intake.Request{Job: r, Cluster: workers}); err != nil {
		return expansion{}, jobcheck.Refusal(err)
	}
	r.Overrides, r.ScaleOverride = append(r.Overrides, head.ScaleOverride), head.ScaleOverride
	return expansion{request: r, notes: []string{head.ScaleNote}}, nil
}

// estimateBenchmark prices a step on each number of the usable workers. It returns nil unless the request has a benchmark.
func (s *jobs) estimateBenchmark(ctx context.Context, r *pb.SubmitRequest, op *cluster.Submit) (*pb.BenchmarkEstimate, error) {
	if r.Benchmark == nil {
		return nil, nil
	}
	l, err := s.leader()
	if err != nil {
		return nil, err
	}

	return l.surveyor.EstimateBenchmark(ctx, op), nil
}
