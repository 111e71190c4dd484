package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// ClusterOptions configures Cluster.
type ClusterOptions struct {
	// Workers and Jobs are the numbers of simulated workers and jobs. The workers are divided evenly among the jobs.
	Workers, Jobs int
	// Measure is how long to measure the coordinators while nothing fails.
	Measure time.Duration
	// Kills is how many leaders to kill, one after another.
	Kills int
	// Cluster configures the coordinators. It must not include workers, because the benchmark simulates them.
	Cluster localcluster.Config
}

// ClusterResult is the result of the Cluster benchmark. Times are in seconds, and memory and log sizes are in bytes.
type ClusterResult struct {
	Bench        string `json:"bench"` // "cluster"
	Workers      int    `json:"workers"`
	Jobs         int    `json:"jobs"`
	Coordinators int    `json:"coordinators"`
	// Connected is the time until all workers are connected and the leader has verified that it can reach each of them.
	Connected float64 `json:"connected"`
	// Started is the time from the first submission until all jobs are running and every worker has a job.
	Started float64 `json:"started"`
	// Leader and Follower hold the resource use of a coordinator while all jobs are running. Follower is the mean over
	// all followers.
	Leader   Usage `json:"leader"`
	Follower Usage `json:"follower"`
	// List is the time that `lockstep jobs` takes.
	List Times `json:"list"`
	// These are the recovery times after the leader is killed. ToAnswer is the time until the coordinators answer
	// again, and ToSessions until all workers have reconnected. ToProgress is the time until every job has reported
	// progress, and ToChecked until the new leader has verified that it can reach every worker.
	ToAnswer   Times `json:"to_answer"`
	ToSessions Times `json:"to_sessions"`
	ToProgress Times `json:"to_progress"`
	ToChecked  Times `json:"to_checked"`
	// AdmissionCPU is the CPU time per worker that the new leader uses, until it has verified that it can reach every
	// worker.
	AdmissionCPU Times `json:"admission_cpu"`
	// Elections holds, for each killed leader, the number of elections (Raft terms) during the recovery. OtherElections
	// counts the elections at all other times since the workers started.
	Elections      []int `json:"elections"`
	OtherElections int   `json:"other_elections"`
	// Interrupted counts the jobs whose ring of workers a new leader replaced, instead of letting it continue to train.
	Interrupted int    `json:"interrupted"`
	CPUs        int    `json:"cpus"`
	Go          string `json:"go"`
}

// Validate reports all invalid options.
func (o ClusterOptions) Validate() error {
	errs := []error{o.Cluster.Validate()}
	if o.Jobs < 1 || o.Workers < o.Jobs {
		errs = append(errs, fmt.Errorf("cannot measure %d workers with %d jobs: the benchmark needs at least one job, and a worker for each job", o.Workers, o.Jobs))
	}
	if o.Kills < 0 || o.Kills > 0 && o.Cluster.Coordinators < 3 {
		errs = append(errs, fmt.Errorf("cannot kill the leader %d times with %d coordinators: the number of kills must not be negative, and electing a new leader needs at least 3 coordinators", o.Kills, o.Cluster.Coordinators))
	}
	if o.Measure < time.Second {
		errs = append(errs, fmt.Errorf("the measuring time must be at least 1s, but it is %s", o.Measure))
	}
	return errors.Join(errs...)
}

// Cluster measures how the coordinators cope with many workers. It runs real coordinators on this machine, with mutual
// TLS, and simulated workers that only pretend to train. It reports the coordinators' resource use, and how long the
// cluster takes to recover when the leader is killed.
func Cluster(ctx context.Context, o ClusterOptions, emit func(any)) error {
	if err := o.Validate(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "lockstep-certs-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	certs, err := newCertificates(dir)
	if err != nil {
		return err
	}
	o.Cluster.Security, o.Cluster.Ready = &certs.machine, hasLeader
	return onCluster(ctx, o.Cluster, func(cluster *localcluster.Cluster, c *client.Client) error {
		r, err := (&clusterBench{options: o, cluster: cluster, client: c, certs: certs}).measure(ctx)
		if err == nil {
			emit(r)
		}
		return err
	})
}

// hasLeader returns nil if the coordinators have a leader.
func hasLeader(ctx context.Context, cluster *localcluster.Cluster, _ int) error {
	c, err := client.New(client.Config{Coordinators: cluster.Coordinators(), Security: cluster.Security(), ReconnectTimeout: 10 * time.Second})
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Jobs(ctx)
	return err
}

// measure starts the workers, and takes all measurements.
func (t *clusterBench) measure(ctx context.Context) (r ClusterResult, err error) {
	o := t.options
	r = ClusterResult{Bench: "cluster", Workers: o.Workers, Jobs: o.Jobs, Coordinators: o.Cluster.Coordinators, CPUs: runtime.NumCPU(), Go: runtime.Version()}
	if t.firstTerm, err = t.term(ctx); err != nil {
		return r, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if t.fleet, err = startFleet(ctx, t.cluster.Coordinators(), o.Workers, t.certs.worker); err != nil {
		return r, err
	}
	defer t.fleet.workers.Wait()
	defer cancel()
	began := time.Now()
	if err := t.checked(ctx); err != nil {
		return r, err
	}
	r.Connected = time.Since(began).Seconds()
	for _, measure := range []func(context.Context, *ClusterResult) error{t.start, t.steady, t.list, t.failover, t.terms} {
		if err := measure(ctx, &r); err != nil {
			return r, err
		}
	}
	return r, nil
}

// onCluster starts a cluster of local processes, calls do with the cluster and a client, and then stops the cluster.
func onCluster(ctx context.Context, conf localcluster.Config, do func(*localcluster.Cluster, *client.Client) error) (err error) {
	cluster, err := localcluster.Start(ctx, conf)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	c, err := client.New(client.Config{Coordinators: cluster.Coordinators(), Security: cluster.Security(), ReconnectTimeout: 10 * time.Second})
	if err != nil {
		return err
	}
	defer c.Close()
	return do(cluster, c)
}

// clusterBench holds the state of the Cluster benchmark: real coordinators with many simulated workers and jobs.
type clusterBench struct {
	options   ClusterOptions
	cluster   *localcluster.Cluster
	client    *client.Client
	certs     *certificates
	fleet     *fleet
	firstTerm int // firstTerm is the Raft term before the first worker was started.
}

// until polls the function ready until it returns nil, or until the wait times out.
func until(ctx context.Context, ready func() error) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	for {
		began := time.Now()
		err := ready()
		if err == nil {
			return nil
		}
		select {
		// Pause at least as long as the check took, so that expensive checks do not saturate the leader.
		case <-time.After(max(20*time.Millisecond, time.Since(began))):
		case <-ctx.Done():
			return fmt.Errorf("the benchmark gave up waiting for its cluster: %w (%w)", err, ctx.Err())
		}
	}
}

// sessions waits until all workers are connected.
func (t *clusterBench) sessions(ctx context.Context) error {
	return until(ctx, func() error {
		if n := t.fleet.absent(); n > 0 {
			return fmt.Errorf("%d of %d workers are not connected to the leader", n, t.options.Workers)
		}
		return nil
	})
}

// checked waits until the leader has verified that it can connect to every worker.
func (t *clusterBench) checked(ctx context.Context) error {
	return until(ctx, func() error {
		if n := t.fleet.unchecked(); n > 0 {
			return fmt.Errorf("the leader has not yet checked its connection to %d of the %d workers", n, t.options.Workers)
		}
		return nil
	})
}

const clusterJob = `name: crowd
data: {format: csv, train: {path: records.csv}, target: y}
model: [{dense: 1}]
loss: mse
optimizer: {sgd: 0.1}
epochs: 100000
global_batch: %d
lanes: %[1]d
workers: {min: 1, max: %[1]d}
`

// start submits all jobs, and waits until they use all workers.
func (t *clusterBench) start(ctx context.Context, r *ClusterResult) error {
	each := (t.options.Workers + t.options.Jobs - 1) / t.options.Jobs
	data := []byte("x,y\n")
	for i := range each * fleetEpoch {
		data = fmt.Appendf(data, "%d,%d\n", i, i%2)
	}
	if err := os.WriteFile(t.cluster.Dir()+"/records.csv", data, 0o644); err != nil {
		return err
	}
	began := time.Now()
	g, submitting := errgroup.WithContext(ctx)
	g.SetLimit(8)
	for range t.options.Jobs {
		g.Go(func() error {
			_, err := t.client.Submit(submitting, &pb.SubmitRequest{JobYaml: fmt.Appendf(nil, clusterJob, each), FileName: "crowd.yaml", DataRoot: t.cluster.Dir()})
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	err := until(ctx, func() error {
		jobs, err := t.client.Jobs(ctx)
		busy := 0
		for _, j := range jobs {
			if j.GetState() != pb.JobState_JOB_STATE_RUNNING {
				return fmt.Errorf("job %s should be running, but it is %s (%s)", j.GetId(), stateName(j.GetState()), j.GetReason())
			}
			busy += len(j.GetMembers())
		}
		if err == nil && busy < t.options.Workers {
			err = fmt.Errorf("only %d of %d workers have a job", busy, t.options.Workers)
		}
		return err
	})
	r.Started = time.Since(began).Seconds()
	return err
}

// list times the command `lockstep jobs`.
func (t *clusterBench) list(ctx context.Context, r *ClusterResult) error {
	var seconds []float64
	for range 5 {
		began := time.Now()
		cmd := exec.CommandContext(ctx, t.options.Cluster.Program, "jobs", "--coordinators", t.cluster.Coordinators()[0])
		cmd.Env = append(os.Environ(), secure.Environ(t.certs.machine)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("lockstep jobs: %w\n%s", err, out)
		}
		seconds = append(seconds, time.Since(began).Seconds())
	}
	r.List = summary(seconds)
	return nil
}

// leader waits until all coordinators are alive, and returns the leader's id.
func (t *clusterBench) leader(ctx context.Context) (leader string, err error) {
	err = until(ctx, func() error {
		nodes, err := t.client.Nodes(ctx)
		if err != nil {
			return err
		}
		for _, n := range nodes.GetCoordinators() {
			if !n.GetAlive() {
				return fmt.Errorf("coordinator %s does not answer", n.GetId())
			}
			if n.GetLeader() {
				leader = n.GetId()
			}
		}
		return nil
	})
	return leader, err
}
