package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// RecoveryOptions configures Recovery.
type RecoveryOptions struct {
	// Kills is the number of times that each kind of process is killed. 0 means 20.
	Kills int
	// Killed lists the kinds of processes to kill: "worker" and "leader". Empty means both.
	Killed []string
	// Cluster configures the local cluster. Killing leaders needs at least 3 coordinators.
	Cluster localcluster.Config
}

// RecoveryResult is the result of the Recovery benchmark for one kind of killed process. All times are in seconds.
type RecoveryResult struct {
	Bench  string `json:"bench"`  // "recovery"
	Killed string `json:"killed"` // "worker" or "leader"
	Kills  int    `json:"kills"`
	// ToStep is the time from kill -9 until a worker completes the next training step. If a worker was killed, only a
	// step that the remaining workers computed without it counts.
	ToStep Times `json:"to_step"`
	// ToAnswer is the time until the coordinators answer requests again. It is set only if leaders were killed.
	ToAnswer     *Times `json:"to_answer,omitempty"`
	Coordinators int    `json:"coordinators"`
	Workers      int    `json:"workers"`
	CPUs         int    `json:"cpus"`
	Go           string `json:"go"`
}

// Times summarizes measured times, in seconds.
type Times struct {
	Median float64 `json:"median"`
	P90    float64 `json:"p90"`
	P95    float64 `json:"p95"`
	P99    float64 `json:"p99"`
	Max    float64 `json:"max"`
	// WithinSecond is the fraction of the times that are below one second.
	WithinSecond float64 `json:"within_second"`
}

func summary(seconds []float64) Times {
	slices.Sort(seconds)
	at := func(share float64) float64 { return seconds[int(float64(share*float64(len(seconds)-1))+0.5)] }
	quick, _ := slices.BinarySearch(seconds, 1)
	return Times{at(0.5), at(0.9), at(0.95), at(0.99), at(1), float64(quick) / float64(len(seconds))}
}

// Validate reports all invalid options.
func (o RecoveryOptions) Validate() error {
	errs := []error{o.Cluster.Validate()}
	if o.Kills < 0 {
		errs = append(errs, fmt.Errorf("the number of kills must not be negative, but it is %d", o.Kills))
	}
	for _, k := range o.Killed {
		if k != "worker" && k != "leader" {
			errs = append(errs, fmt.Errorf("the process to kill must be worker or leader, but it is %q", k))
		}
	}
	if o.Cluster.Workers < 2 {
		errs = append(errs, fmt.Errorf("the benchmark needs at least 2 workers, so that one survives a kill, but it has %d", o.Cluster.Workers))
	}
	if o.kills("leader") && o.Cluster.Coordinators < 3 {
		errs = append(errs, fmt.Errorf("killing the leader needs at least 3 coordinators, so that the others can elect a new one, but the benchmark has %d", o.Cluster.Coordinators))
	}
	return errors.Join(errs...)
}

func (o RecoveryOptions) kills(kind string) bool {
	return len(o.Killed) == 0 || slices.Contains(o.Killed, kind)
}

// Recovery measures how soon training continues after a failure. It trains a job on a cluster of local processes, and
// repeatedly kills a worker or the leading coordinator. It emits one RecoveryResult for each kind of process.
func Recovery(ctx context.Context, o RecoveryOptions, emit func(any)) error {
	if err := o.Validate(); err != nil {
		return err
	}
	if o.Kills == 0 {
		o.Kills = 20
	}
	o.Cluster.Audit = true
	return onCluster(ctx, o.Cluster, func(cluster *localcluster.Cluster, c *client.Client) error {
		p := &recoveryBench{options: o, cluster: cluster, client: c, steps: &steps{cluster: cluster}, random: rand.New(rand.NewPCG(1, 2))}
		if err := p.submit(ctx); err != nil {
			return err
		}
		for _, kind := range []string{"worker", "leader"} {
			if !o.kills(kind) {
				continue
			}
			r, err := p.measure(ctx, kind)
			if err != nil {
				return err
			}
			emit(r)
		}
		return nil
	})
}

// recoveryBench holds the state of the Recovery benchmark: a cluster that trains one job while its processes are killed
// one after another.
type recoveryBench struct {
	options RecoveryOptions
	cluster *localcluster.Cluster
	client  *client.Client
	steps   *steps
	random  *rand.Rand
	job     string
}

// recoveryTimeout is the timeout for waiting until a cluster has recovered.
const recoveryTimeout = 2 * time.Minute

const recoveryJob = `name: recovery
data: {format: csv, train: {path: records.csv}, target: y}
model: [{dense: 256}, tanh, {dense: 256}, tanh, {dense: 1}]
loss: mse
optimizer: {adam: {lr: 0.0001}}
epochs: 1000000
global_batch: 64
lanes: 64
workers: {min: 1, max: 64}
`

// submit submits a job that is long enough to outlast the benchmark.
func (p *recoveryBench) submit(ctx context.Context) error {
	data := []byte("a,b,c,y\n")
	for range 2048 {
		a, b, c := p.random.Float64(), p.random.Float64(), p.random.Float64()
		data = fmt.Appendf(data, "%.4f,%.4f,%.4f,%.4f\n", a, b, c, float64(a*b)-float64(c))
	}
	if err := os.WriteFile(p.cluster.Dir()+"/records.csv", data, 0o644); err != nil {
		return err
	}
	answer, err := p.client.Submit(ctx, &pb.SubmitRequest{JobYaml: []byte(recoveryJob), FileName: "recovery.yaml", DataRoot: p.cluster.Dir()})
	p.job = answer.GetJobId()
	return err
}

// measure repeatedly kills a process of the given kind, and times the recovery. It restarts each process once training
// has continued.
func (p *recoveryBench) measure(ctx context.Context, kind string) (RecoveryResult, error) {
	r := RecoveryResult{
		Bench: "recovery", Killed: kind, Kills: p.options.Kills,
		Coordinators: p.options.Cluster.Coordinators, Workers: p.options.Cluster.Workers, CPUs: runtime.NumCPU(), Go: runtime.Version(),
	}
	var toStep, toAnswer []float64
	for range p.options.Kills {
		leader, err := p.healthy(ctx)
		if err != nil {
			return r, err
		}
		// Wait a random time, so that the kills hit every phase of a step.
		time.Sleep(time.Duration(p.random.IntN(500)) * time.Millisecond)
		victim, after := leader, uint64(0)
		if kind == "worker" {
			victim = fmt.Sprintf("w%d", 1+p.random.IntN(p.options.Cluster.Workers))
			if after, err = p.steps.generation(); err != nil {
				return r, err
			}
		}
		killed := time.Now()
		if err := p.cluster.Process(victim).Kill(); err != nil {
			return r, fmt.Errorf("the benchmark could not kill %s: %w", victim, err)
		}
		if kind == "leader" {
			if _, err := p.steps.generation(); err != nil { // Skip the steps that were completed before the kill.
				return r, err
			}
		}
		if err := p.steps.await(ctx, after); err != nil {
			return r, fmt.Errorf("after the benchmark killed %s: %w", victim, err)
		}
		toStep = append(toStep, time.Since(killed).Seconds())
		if kind == "leader" {
			if _, err := p.client.Job(ctx, p.job); err != nil {
				return r, err
			}
			toAnswer = append(toAnswer, time.Since(killed).Seconds())
		}
		if err := p.cluster.Restart(victim); err != nil {
			return r, err
		}
		if err := p.endBackoff(ctx); err != nil {
			return r, err
		}
	}
	r.ToStep = summary(toStep)
	if toAnswer != nil {
		all := summary(toAnswer)
		r.ToAnswer = &all
	}
	return r, nil
}

// stateName returns the name of a job state as error messages show it, such as "queued".
func stateName(s pb.JobState) string {
	return strings.ToLower(strings.TrimPrefix(s.String(), "JOB_STATE_"))
}

// endBackoff cancels and resumes the job if it has a warning. A job warns when it excludes a worker that has died
// repeatedly, and resuming it ends that exclusion.
func (p *recoveryBench) endBackoff(ctx context.Context) error {
	job, err := p.client.Job(ctx, p.job)
	if err != nil || len(job.GetWarnings()) == 0 {
		return err
	}

	if _, err := p.client.Cancel(ctx, p.job); err != nil {
		return err
	}
	_, err = p.client.Resume(ctx, p.job)
	return err
}

// healthy waits until all processes are alive and all workers are training. It returns the id of the leading
// coordinator.
func (p *recoveryBench) healthy(ctx context.Context) (leader string, err error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	for {
		nodes, err := p.client.Nodes(ctx)
		if err != nil {
			return "", err
		}
		job, err := p.client.Job(ctx, p.job)
		if err != nil {
			return "", err
		}
		alive := 0
		for _, n := range nodes.GetCoordinators() {
			if n.GetAlive() {
				alive++
			}
			if n.GetLeader() {
				leader = n.GetId()
			}
		}
		if job.GetState() == pb.JobState_JOB_STATE_RUNNING && len(job.GetMembers()) == p.options.Cluster.Workers && alive == p.options.Cluster.Coordinators {
			if err := p.steps.await(ctx, job.GetGeneration()-1); err == nil {
				return leader, nil
			}
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return "", fmt.Errorf("the benchmark gave up waiting for its cluster to become healthy (%w). "+
				"The job is %s (%s) and has %d of %d workers; %d of %d coordinators are alive",
				ctx.Err(), stateName(job.GetState()), job.GetReason(),
				len(job.GetMembers()), p.options.Cluster.Workers, alive, p.options.Cluster.Coordinators)
		}
	}
}
