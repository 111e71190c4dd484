package connect

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// surveyTimeout is enough for a new leader to find its workers, and for a probe.
const surveyTimeout = 2 * time.Minute

var errNoSurvey = errors.New("a coordinator runs release 0.8 or older, which cannot describe its workers: upgrade all coordinators, or name a number of machines")

// Survey asks the running cluster for the workers that a job may use. Only "machines: all" has their links probed.
func (s *Session) Survey(ctx context.Context, spec *job.Spec) (workers *survey.Cluster, err error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout+s.Patience)
	defer cancel()

	err = s.With(ctx, cmp.Or(s.Patience, AnswerPatience), func(ctx context.Context, c *client.Client) error {
		r, err := c.Survey(ctx, &pb.SurveyRequest{Labels: spec.Workers.Labels, Dataset: spec.Data.Name, Probe: spec.AllMachines()})
		if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Code == codes.Unimplemented {
			return errNoSurvey
		}
		if err != nil {
			return err
		}
		workers = &survey.Cluster{
			Memory: r.MemoryBytes, Cores: int(r.Cores),
			BitsPerSecond: r.BitsPerSecond, Source: survey.Source(r.Source), Latency: time.Duration(r.LatencyNanos),
		}
		return nil
	})
	return workers, err
}
