package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// ClusterOptions configures Cluster.
type ClusterOptions struct {
	// Workers and Jobs are the numbers to simulate. Every job takes its share of the workers.
	Workers, Jobs int
	// Measure is how long to measure the coordinators while nothing fails.
	Measure time.Duration
	// Kills is how many leaders to kill, one after another.
	Kills int
	// Cluster describes the coordinators; it has no workers.
	Cluster localcluster.Config
}

// ClusterResult is the record of Cluster. Times are in seconds, memory and logs in bytes.
type ClusterResult struct {
	Bench        string `json:"bench"` // "cluster"
	Workers      int    `json:"workers"`
	Jobs         int    `json:"jobs"`
	Coordinators int    `json:"coordinators"`
	// Connected is the time until all workers have a session.
	Connected float64 `json:"connected"`
	// Started is the time from the first submission until all jobs run on all workers.
	Started float64 `json:"started"`
	// Leader and Follower say what a coordinator uses while all jobs run; Follower is a mean.
	Leader   Usage `json:"leader"`
	Follower Usage `json:"follower"`
	// List is the time that `lockstep jobs` takes.
	List Times `json:"list"`
	// The times from the death of the leader until the coordinators answer, all workers have
	// sessions, and progress of every job has arrived.
	ToAnswer   Times `json:"to_answer"`
	ToSessions Times `json:"to_sessions"`
	ToProgress Times `json:"to_progress"`
	// Interrupted is the number of jobs whose ring the new leaders replaced.
	Interrupted int    `json:"interrupted"`
	CPUs        int    `json:"cpus"`
	Go          string `json:"go"`
}

// Validate reports all invalid options.
func (o ClusterOptions) Validate() error {
	errs := []error{o.Cluster.Validate()}
	if o.Jobs < 1 || o.Workers < o.Jobs {
		errs = append(errs, fmt.Errorf("workers %d, jobs %d: expected at least one job, and a worker for each", o.Workers, o.Jobs))
	}
	if o.Kills < 0 || o.Kills > 0 && o.Cluster.Coordinators < 3 {
		errs = append(errs, fmt.Errorf("kills %d with %d coordinators: at least 3 are needed, so that others can lead", o.Kills, o.Cluster.Coordinators))
	}
	if o.Measure < time.Second {
		errs = append(errs, fmt.Errorf("measure %s: expected at least 1s", o.Measure))
	}
	return errors.Join(errs...)
}

// Cluster runs coordinators on this machine with many workers that only pretend to train, and
// measures what the coordinators need and how long the workers are without a leader after its
// death.
func Cluster(ctx context.Context, o ClusterOptions, emit func(any)) error {
	if err := o.Validate(); err != nil {
		return err
	}
	return onCluster(ctx, o.Cluster, func(cluster *localcluster.Cluster, c *client.Client) error {
		ctx, cancel := context.WithCancel(ctx)
		began := time.Now()
		t := &crowd{options: o, cluster: cluster, client: c, fleet: startFleet(ctx, cluster.Coordinators(), o.Workers)}
		defer t.fleet.workers.Wait()
		defer cancel()
		r := ClusterResult{Bench: "cluster", Workers: o.Workers, Jobs: o.Jobs, Coordinators: o.Cluster.Coordinators, CPUs: runtime.NumCPU(), Go: runtime.Version()}
		if err := t.sessions(ctx); err != nil {
			return err
		}
		r.Connected = time.Since(began).Seconds()
		for _, measure := range []func(context.Context, *ClusterResult) error{t.start, t.steady, t.list, t.failover} {
			if err := measure(ctx, &r); err != nil {
				return err
			}
		}
		emit(r)
		return nil
	})
}

// onCluster starts a cluster of processes for the time of do.
func onCluster(ctx context.Context, conf localcluster.Config, do func(*localcluster.Cluster, *client.Client) error) (err error) {
	cluster, err := localcluster.Start(ctx, conf)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	c, err := client.New(client.Config{Coordinators: cluster.Coordinators()})
	if err != nil {
		return err
	}
	defer c.Close()
	return do(cluster, c)
}

// crowd is a cluster with many workers and jobs.
type crowd struct {
	options ClusterOptions
	cluster *localcluster.Cluster
	client  *client.Client
	fleet   *fleet
}

// until calls ready until it returns nil.
func until(ctx context.Context, ready func() error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := ready()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

// sessions waits until all workers are connected.
func (t *crowd) sessions(ctx context.Context) error {
	return until(ctx, func() error {
		if n := t.fleet.absent(); n > 0 {
			return fmt.Errorf("%d of %d workers have no session", n, t.options.Workers)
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
func (t *crowd) start(ctx context.Context, r *ClusterResult) error {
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
				return fmt.Errorf("job %s is %s (%s)", j.GetId(), j.GetState(), j.GetReason())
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

// list measures `lockstep jobs`.
func (t *crowd) list(ctx context.Context, r *ClusterResult) error {
	var seconds []float64
	for range 5 {
		began := time.Now()
		cmd := exec.CommandContext(ctx, t.options.Cluster.Program, "jobs", "--coordinators", t.cluster.Coordinators()[0])
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("lockstep jobs: %w\n%s", err, out)
		}
		seconds = append(seconds, time.Since(began).Seconds())
	}
	r.List = summary(seconds)
	return nil
}

// failover kills leaders.
func (t *crowd) failover(ctx context.Context, r *ClusterResult) error {
	var answer, sessions, progress []float64
	for range t.options.Kills {
		leader, err := t.leader(ctx)
		if err != nil {
			return err
		}
		before, err := t.client.Jobs(ctx)
		if err != nil {
			return err
		}
		killed := time.Now()
		if err := t.cluster.Process(leader).Kill(); err != nil {
			return fmt.Errorf("kill %s: %w", leader, err)
		}
		if _, err := t.client.Job(ctx, before[0].GetId()); err != nil {
			return err
		}
		answer = append(answer, time.Since(killed).Seconds())
		if err := t.sessions(ctx); err != nil {
			return err
		}
		sessions = append(sessions, time.Since(killed).Seconds())
		after, err := t.progress(ctx)
		if err != nil {
			return err
		}
		progress = append(progress, time.Since(killed).Seconds())
		for i := range after {
			if i < len(before) && after[i].GetGeneration() != before[i].GetGeneration() {
				r.Interrupted++
			}
		}
		if err := t.cluster.Restart(leader); err != nil {
			return err
		}
	}
	if t.options.Kills > 0 {
		r.ToAnswer, r.ToSessions, r.ToProgress = summary(answer), summary(sessions), summary(progress)
	}
	return nil
}

// progress waits until the leader has heard from every job.
func (t *crowd) progress(ctx context.Context) (jobs []*pb.Job, err error) {
	err = until(ctx, func() (err error) {
		if jobs, err = t.client.Jobs(ctx); err != nil {
			return err
		}
		if i := slices.IndexFunc(jobs, func(j *pb.Job) bool { return j.GetRecordsPerSecond() == 0 }); i >= 0 {
			return fmt.Errorf("job %s reports no progress", jobs[i].GetId())
		}
		return nil
	})
	return jobs, err
}

// leader waits until all coordinators are alive, and returns the leading one.
func (t *crowd) leader(ctx context.Context) (leader string, err error) {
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
