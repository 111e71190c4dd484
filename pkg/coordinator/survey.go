package coordinator

import (
	"context"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// planningService implements the Planning service. Its handler runs only on the leader.
type planningService struct {
	pb.UnimplementedPlanningServer
	jobs *jobs
}

// Survey describes the workers that are available to the calling user's jobs.
//
// If the user is repeating a request with "machines: all" whose earlier job can be continued, Survey instead returns
// that job's id and the number of machines that was planned for it.
func (p *planningService) Survey(ctx context.Context, r *pb.SurveyRequest) (*pb.SurveyResponse, error) {
	if j := p.jobs.c.submissions.Planned(ctx, r); j != nil {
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

// survey describes the workers that are available to the calling user. After an election, it first waits for the
// workers to reconnect. Its error is a gRPC status.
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

// estimateBenchmark estimates the duration of a training step for each possible number of workers. It returns nil if
// the request is not a benchmark.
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
