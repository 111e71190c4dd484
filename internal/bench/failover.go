package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// death records how the cluster recovered after one leader was killed. Times are in seconds since the kill.
type death struct {
	answer, sessions, progress, checked float64
	cpu                                 float64 // cpu is the CPU time that the new leader used until it had verified that it can reach every worker.
	elections, interrupted              int
}

// failover kills the leader repeatedly, and summarizes the recovery times in r.
func (t *clusterBench) failover(ctx context.Context, r *ClusterResult) error {
	var answer, sessions, progress, checked, cpu []float64
	for range t.options.Kills {
		d, err := t.kill(ctx)
		if err != nil {
			return err
		}
		answer, sessions, progress, checked = append(answer, d.answer), append(sessions, d.sessions), append(progress, d.progress), append(checked, d.checked)
		cpu = append(cpu, d.cpu/float64(t.options.Workers))
		r.Elections, r.Interrupted = append(r.Elections, d.elections), r.Interrupted+d.interrupted
	}
	if t.options.Kills > 0 {
		r.ToAnswer, r.ToSessions, r.ToProgress, r.ToChecked, r.AdmissionCPU = summary(answer), summary(sessions), summary(progress), summary(checked), summary(cpu)
	}
	return nil
}

// kill kills the leader and measures the cluster's recovery. It then restarts the killed coordinator.
func (t *clusterBench) kill(ctx context.Context) (d death, err error) {
	leader, err := t.leader(ctx)
	if err != nil {
		return d, err
	}
	jobs, err := t.client.Jobs(ctx)
	if err != nil {
		return d, err
	}
	before, err := t.sample(ctx, "")
	if err != nil {
		return d, err
	}
	if err := t.recover(ctx, leader, jobs[0].GetId(), &d); err != nil {
		return d, err
	}
	after, err := t.sample(ctx, leader)
	if err != nil {
		return d, err
	}
	for name, a := range after {
		d.elections, d.cpu = max(d.elections, int(a.term-before[leader].term)), max(d.cpu, a.Processor-before[name].Processor)
	}
	now, err := t.client.Jobs(ctx)
	if err != nil {
		return d, err
	}
	for i := range min(len(jobs), len(now)) {
		if now[i].GetGeneration() != jobs[i].GetGeneration() {
			d.interrupted++
		}
	}
	return d, t.cluster.Restart(leader)
}

// recover kills the given leader, and records in d when each stage of the recovery is complete.
func (t *clusterBench) recover(ctx context.Context, leader, job string, d *death) error {
	killed := time.Now()
	if err := t.cluster.Process(leader).Kill(); err != nil {
		return fmt.Errorf("the benchmark could not kill the leader %s: %w", leader, err)
	}
	answer := func(ctx context.Context) error {
		_, err := t.client.Job(ctx, job)
		return err
	}
	for _, stage := range []struct {
		await func(context.Context) error
		took  *float64
	}{{answer, &d.answer}, {t.sessions, &d.sessions}, {t.progress, &d.progress}, {t.checked, &d.checked}} {
		if err := stage.await(ctx); err != nil {
			return err
		}
		*stage.took = time.Since(killed).Seconds()
	}
	return nil
}

// progress waits until every job has reported its throughput to the leader.
func (t *clusterBench) progress(ctx context.Context) error {
	return until(ctx, func() error {
		jobs, err := t.client.Jobs(ctx)
		if i := slices.IndexFunc(jobs, func(j *pb.Job) bool { return j.GetRecordsPerSecond() == 0 }); i >= 0 {
			return fmt.Errorf("job %s reports no progress", jobs[i].GetId())
		}
		return err
	})
}
