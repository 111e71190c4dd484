package connect

import (
	"context"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// surveyTimeout limits the request for a description of the workers. It is long enough for the workers to reconnect to
// a new leader, and for a measurement of their network links.
const surveyTimeout = 2 * time.Minute

// Survey asks the running cluster to describe the workers that a job may use. The network links between them are
// measured only if the job sets "machines: all".
func (s *Session) Survey(ctx context.Context, spec *job.Spec) (*survey.Cluster, error) {
	return s.survey(ctx, spec, spec.AllMachines())
}

// Probe is like [Session.Survey], but always measures the network links between the workers.
func (s *Session) Probe(ctx context.Context, spec *job.Spec) (*survey.Cluster, error) {
	return s.survey(ctx, spec, true)
}

func (s *Session) survey(ctx context.Context, spec *job.Spec, probe bool) (workers *survey.Cluster, err error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout+s.patience())
	defer cancel()

	err = s.With(ctx, AnswerPatience, func(ctx context.Context, c *client.Client) error {
		r, err := c.Survey(ctx, &pb.SurveyRequest{Labels: spec.Workers.Labels, Dataset: spec.Data.Name, Probe: probe})
		if err != nil {
			return err
		}
		workers = &survey.Cluster{
			Memory: r.MemoryBytes, Cores: int(r.Cores), Speeds: r.Speeds,
			BitsPerSecond: r.BitsPerSecond, Source: survey.Source(r.Source), Latency: time.Duration(r.LatencyNanos),
		}
		for _, w := range r.Slow {
			workers.Slow = append(workers.Slow, survey.SlowWorker{ID: w.Id, Speed: w.Speed})
		}
		return nil
	})
	return workers, err
}
