package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// planning implements the Planning service. Its handler runs only on the leader.
type planning struct {
	pb.UnimplementedPlanningServer
	jobs *jobs
}

// Survey describes the workers that a job of the caller may use.
func (p *planning) Survey(ctx context.Context, r *pb.SurveyRequest) (*pb.SurveyResponse, error) {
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

	state := s.c.fsm.Clone()
	required := labels.Union(r.Labels, state.DataLabels(r.Dataset))
	usable := cluster.UsableBy(state, l.view(time.Now()), auth.UserOf(ctx).Name, required)
	if len(usable.Workers) == 0 {
		if required != "" {
			required = " with the labels " + required
		}
		return nil, status.Errorf(codes.FailedPrecondition, "the cluster has no worker%.200s that this job may use: "+
			"see `lockstep workers` and `lockstep cluster limit`, or plan for a number of machines", required)
	}
	if r.Probe {
		l.probes.refresh(ctx, usable, l.measureLink)
	}
	return describeWorkers(usable, l.probes.get(usable)), nil
}

// available describes the workers for the notes of a job, without a probe. It is nil if there are none.
func (c *Coordinator) available(ctx context.Context, r *pb.SubmitRequest, required string) *survey.Cluster {
	l := c.leading.Load()
	if l == nil || r.OmitClusterNotes {
		return nil
	}
	usable := cluster.UsableBy(c.fsm.Clone(), l.view(time.Now()), auth.UserOf(ctx).Name, required)
	if len(usable.Workers) == 0 {
		return nil
	}
	return describeWorkers(usable, l.probes.get(usable))
}

// describeWorkers prefers a complete probe to what a job has measured since, so that a repeated command gets the same plan.
func describeWorkers(u cluster.Usable, probe linkProbe) *survey.Cluster {
	rate, source := u.AssumedBitsPerSecond, survey.Assumed
	switch {
	case len(u.Machines) == 1:
		rate, source = placement.FastRate, survey.OneMachine
	case probe.links == len(u.Machines):
		rate, source = probe.bitsPerSecond, survey.Probed
	case u.BitsPerSecond > 0:
		rate, source = u.BitsPerSecond, survey.Jobs
	case probe.links > 0:
		rate, source = probe.bitsPerSecond, survey.PartlyProbed
	}

	c := survey.Cluster{Cores: u.Threads, BitsPerSecond: int64(rate), Source: source, Latency: probe.latency}
	speeds := map[string]float64{}
	for _, w := range u.Workers {
		c.Memory = append(c.Memory, w.Memory)
		speeds[w.ID] = w.Speed * float64(max(w.Threads, 1))
	}

	if c.Slow = survey.FindSlow(speeds); c.Slow != nil {
		var threads []int
		for _, w := range u.Workers {
			if speeds[w.ID] > speeds[c.Slow[0].ID] {
				threads = append(threads, max(w.Threads, 1))
			}
		}
		slices.Sort(threads)
		c.Cores = threads[(len(threads)-1)/2]
	}

	c = c.Rounded()
	c.Speeds = coreSpeeds(u.Workers, c.Cores)
	return &c
}

// coreSpeeds returns survey.Cluster.Speeds. It prices a step, because twice the threads are not twice as fast.
func coreSpeeds(workers []cluster.Worker, cores int) (speeds []float64) {
	seconds := func(speed float64, threads int) float64 {
		return cost.Job{Lanes: 1, Forward: 1e12}.Step([]cost.Worker{{Speed: speed, Threads: threads}}, cost.Link{}).Compute
	}
	for _, w := range workers {
		speeds = append(speeds, seconds(1, cores)/seconds(w.Speed, w.Threads))
	}
	slices.Sort(speeds)
	slices.Reverse(speeds)
	return speeds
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
		return expansion{}, refusal(err)
	}
	r.Overrides, r.ScaleOverride = append(r.Overrides, head.ScaleOverride), head.ScaleOverride
	return expansion{request: r, notes: []string{head.ScaleNote}}, nil
}
