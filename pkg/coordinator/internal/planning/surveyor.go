// Package planning describes a cluster's workers, so that a job can be sized for them before it is queued.
//
// A survey lists the memory, the cores and the speeds of the workers that a user may use, and the bandwidth and latency between
// them. It decides what "machines: all" means for a job. The workers report most of this when they connect, but the network is
// known only if a job has trained on it recently.
//
// A [Surveyor] can therefore run a link probe, in which all machines send to their neighbor in a ring at once, as in an all-reduce
// (probe.go). A probe takes up to 15 seconds. Its result is kept for an hour, so that a repeated command gets the same plan.
package planning

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Surveyor describes the cluster's workers and their network. Each leadership has its own Surveyor. All exported fields
// must be set.
type Surveyor struct {
	// State returns a copy of the replicated state.
	State func() *cluster.State
	// View returns the live workers, as the scheduler sees them.
	View func(now time.Time) cluster.View
	// Dial returns the connection to a worker.
	Dial func(worker, address string) (*grpc.ClientConn, error)
	Log  *zap.Logger

	probes linkProbes
}

// Survey describes the workers that are available to the calling user's jobs. If r.Probe is set, it first measures the
// network between them. Its error is a gRPC status.
func (s *Surveyor) Survey(ctx context.Context, r *pb.SurveyRequest) (*survey.Cluster, error) {
	state := s.State()
	required := labels.Union(r.Labels, state.DataLabels(r.Dataset))
	usable := cluster.UsableBy(state, s.View(time.Now()), auth.UserOf(ctx).Name, required)
	if len(usable.Workers) == 0 {
		if required != "" {
			required = " with the labels " + required
		}
		return nil, status.Errorf(codes.FailedPrecondition, "cannot plan the job, because the cluster has no worker%.200s that this "+
			"job may use. Check `lockstep workers` and `lockstep cluster limit`, or give the number of machines to plan for", required)
	}
	if r.Probe {
		s.probes.refresh(ctx, usable, s.measureLink)
	}
	return describeWorkers(usable, s.probes.get(usable)), nil
}

// Available is like Survey, but never probes the network, and returns nil if no worker is available. It supplies the
// advice that users get when they submit a job.
func (s *Surveyor) Available(ctx context.Context, required string) *survey.Cluster {
	usable := cluster.UsableBy(s.State(), s.View(time.Now()), auth.UserOf(ctx).Name, required)
	if len(usable.Workers) == 0 {
		return nil
	}
	return describeWorkers(usable, s.probes.get(usable))
}

// describeWorkers summarizes the workers' memory, cores, speeds and network. For the bandwidth, it prefers a complete
// network probe over later measurements by training jobs, so that repeating a command yields the same plan.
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

	c.Slow = survey.FindSlow(speeds)
	if c.Slow != nil {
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

// coreSpeeds returns, for each worker, the speed per core that a machine with the given number of cores would need in
// order to match that worker. The result is sorted with the fastest first. It compares step times from the cost model,
// because speed does not grow linearly with the number of threads.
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
