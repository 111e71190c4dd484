package calls

import (
	"context"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// epochProbeEvery is the time between two questions to rank 0 of a supervised job.
const epochProbeEvery = time.Second

// Run finds out which running jobs wait for their clients, until ctx ends. It polls as a client
// that has decided nothing. That also keeps workers from failing a job whose client is away.
func (c *Clients) Run(ctx context.Context) {
	type generationOf struct {
		key    string
		number uint64
	}

	var probes sync.WaitGroup
	defer probes.Wait()

	var busy sync.Map // has the generations with an unanswered probe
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

// probeEpoch asks rank 0 whether it waits. The polls of the client report failures to reach that worker.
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
