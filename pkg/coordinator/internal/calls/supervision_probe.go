package calls

import (
	"context"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// epochProbeEvery is how often the leader asks a job's first worker whether the job is paused for a client's callback.
const epochProbeEvery = time.Second

// Run periodically checks which running jobs are paused for a client's callback, until ctx ends. It polls each job's
// first worker as a client would, but without sending a decision. These polls also keep the workers from failing a job
// while its client is away.
func (c *Clients) Run(ctx context.Context) {
	type generationOf struct {
		key    string
		number uint64
	}

	var probes sync.WaitGroup
	defer probes.Wait()

	// busy holds the probes that have not been answered yet, so that each set of workers has at most one in flight.
	var busy sync.Map
	for ctxtime.Sleep(ctx, epochProbeEvery) == nil {
		var jobs []*cluster.Job
		c.Read(func(s *cluster.State) { jobs = s.Recent() })
		for _, j := range jobs {
			if !j.Supervised || j.Phase != cluster.Running {
				continue
			}
			g := generationOf{j.Key, j.Generation}
			if _, asked := busy.LoadOrStore(g, true); !asked {
				probes.Go(func() {
					defer busy.Delete(g)
					c.probeEpoch(ctx, j)
				})
			}
		}
	}
}

// probeEpoch asks a job's first worker whether the job is paused for a callback, and records the answer. It ignores
// errors, because the client's own polls already report an unreachable worker.
func (c *Clients) probeEpoch(ctx context.Context, j *cluster.Job) {
	conn, err := c.FirstRank(j)
	if conn == nil || err != nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, supervisionTimeout)
	defer cancel()
	answer, err := pb.NewSupervisionClient(conn).Poll(ctx, &pb.PollEpochRequest{JobId: j.Key})
	if err != nil {
		return
	}

	now := time.Now()
	if answer.Epoch == nil {
		c.notOffered(j, now)
		return
	}
	c.offered(j, callbackOf(answer.Epoch), now)
	if _, waits := c.Wait(j, now); waits {
		c.Waited(j, epochProbeEvery)
	}
}
