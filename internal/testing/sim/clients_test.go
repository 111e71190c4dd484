package sim

import (
	"cmp"
	"crypto/sha256"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var clientSeeds = flag.Uint64("clients", 0, "number of seeds for TestClients; 0 leaves it to the tier")

// clientDeadline bounds each wait for the cluster or the program. It is far below a time slice.
const clientDeadline = 3 * time.Minute

// calmResults are the hashes of undisturbed runs: of the model without a callback, and of the weights that a callback gets.
type calmResults struct {
	model   string
	weights map[int][sha256.Size]byte // by epoch
}

func calmClient(t *testing.T) calmResults {
	calm := calmResults{run(t, &schedule{workers: 1}), map[int][sha256.Size]byte{}}
	clientSchedule{workers: 1}.run(t, calm)
	return calm
}

func TestClients(t *testing.T) {
	if *clientSeeds == 0 {
		tier.From(t, tier.CI)
	}
	calm := calmClient(t)
	for seed := *part; seed <= cmp.Or(*clientSeeds, tier.Pick[uint64](1, 40)); seed += *parts {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { newClientSchedule(seed).run(t, calm) })
	}
}

func TestAbsentClient(t *testing.T) {
	tier.From(t, tier.CI)
	calm := calmClient(t)
	for name, a := range map[string]absence{
		"two urgent jobs": {kind: sleeps, meanwhile: []incident{rivalJob(5), quietTime(5 * time.Second), rivalJob(1000)}},
		"lower priority":  {kind: sleeps, meanwhile: []incident{rivalJob(-1), leaderLoss(), quietTime(time.Minute)}},
		"new process":     {kind: vanishes},
		"late return":     {kind: vanishesEarly, meanwhile: []incident{quietTime(longAbsence)}},
		"long outage":     {after: []incident{coordinatorOutage(longAbsence)}},
	} {
		t.Run(name, func(t *testing.T) { clientSchedule{workers: 1, epochs: [epochs]absence{1: a}}.run(t, calm) })
	}
}

func TestResumeWithoutTheLostClient(t *testing.T) {
	tier.From(t, tier.CI)
	clientSchedule{workers: 1}.simulate(t, calmClient(t), func(r *clientRun) {
		resume := func(reason string) {
			r.expect(r.id, "the reason lacks "+reason, func(j *pb.Job) bool { return strings.Contains(j.GetReason(), reason) })
			_, err := r.client.Resume(r.t.Context(), r.id)
			r.check(err)
		}

		r.awaitCallback(0)
		r.yieldsTo(r.submitRival(1))
		resume("has not returned") // a client that is only slow keeps its job

		r.killProgram()
		resume("not connected")
		r.delivers(r.id)
	})
}

// Callbacks within the grace period cost no generation, and no time but their own, although another job waits.
func TestShortCallbacksKeepTheirWorkers(t *testing.T) {
	tier.From(t, tier.CI)
	var took [2]time.Duration
	pauses := [2]time.Duration{0, 20 * time.Second}
	for i, pause := range pauses {
		clientSchedule{workers: 1}.simulate(t, calmResults{weights: map[int][sha256.Size]byte{}}, func(r *clientRun) {
			r.submitRival(0)
			r.awaitCallback(0)
			began := time.Now()
			for epoch := 1; epoch < epochs; epoch++ {
				time.Sleep(pause)
				r.program.release <- struct{}{}
				r.awaitCallback(epoch)
			}
			took[i] = time.Since(began)/(epochs-1) - pause

			if j := r.program.sees(); j.GetGeneration() != 1 || j.GetState() != pb.JobState_JOB_STATE_RUNNING || j.GetReason() != "running" {
				r.t.Errorf("with callbacks of %s the job is %v", pause, j)
			}
		})
	}

	const computing = records * 162500 * time.Microsecond // see jobFile
	if slices.Max(took[:]) > computing+100*time.Millisecond {
		t.Errorf("besides callbacks of %v, an epoch takes %v; its steps take %s", pauses, took, computing)
	}
}

// clientRun is a cluster with a job whose client comes and goes.
type clientRun struct {
	*scenario
	settings []string
	weights  map[int][sha256.Size]byte // see calmResults; the first run fills it
	id       string
	program  *program // nil while it is dead
}

// simulate calls play with a cluster on which the program has started.
func (s clientSchedule) simulate(t *testing.T, calm calmResults, play func(*clientRun)) {
	dir := folder(t)
	writeData(t, dir)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, zap.NewNop(), dir, site{coordinators: 3, workers: s.workers})
		r := &clientRun{scenario: &scenario{c, calm.model}, settings: s.settings, weights: calm.weights}
		defer func() {
			r.killProgram()
			r.check(r.client.Close())
			r.restartAll()
			r.stop()
		}()

		t.Logf("%d workers, a job with %v", s.workers, s.settings)
		r.call()
		play(r)
	})
}

func (s clientSchedule) run(t *testing.T, calm calmResults) {
	s.simulate(t, calm, func(r *clientRun) {
		for epoch, a := range s.epochs {
			r.endEpoch(epoch, a)
		}

		select {
		case err := <-r.program.ended:
			if err != nil || r.program.model != r.calm {
				r.t.Fatalf("the program has not delivered the model of a calm run; its error: %v", err)
			}
		case <-time.After(clientDeadline):
			r.t.Fatalf("the program does not end: %v", r.program.sees())
		}
		r.agree()
		audittest.ExactlyOnce(r.t, r.audits(), r.id+".", epochs, records, batch, lanes)
	})
}

// endEpoch takes the client through its absence, and lets its callback return.
func (r *clientRun) endEpoch(epoch int, a absence) {
	r.t.Logf("epoch %d: the client %s", epoch, cmp.Or(a.kind, "is quick"))
	if a.kind == vanishesEarly {
		time.Sleep(2 * time.Second)
	} else {
		r.awaitCallback(epoch)
	}

	switch a.kind {
	case sleeps:
		r.whileAbsent(a.meanwhile)
		r.expect(r.id, "the watcher is not told of the wait", func(*pb.Job) bool { return waitsForClient(r.program.sees()) })
	case offline:
		r.programLinks(r.net.Cut)
		r.whileAbsent(a.meanwhile)
		r.programLinks(r.net.Heal)
	case vanishes, vanishesEarly:
		r.killProgram()
		r.whileAbsent(a.meanwhile)
		r.call()
		r.awaitCallback(epoch)
	}

	r.program.release <- struct{}{}
	for _, i := range a.after {
		r.t.Log("  afterwards", i.name)
		i.play(r)
	}
}

// whileAbsent plays incidents. The job must say what it waits for, and take no workers back.
func (r *clientRun) whileAbsent(incidents []incident) {
	var before *pb.Job
	for _, i := range append(slices.Clone(incidents), quietTime(time.Second)) {
		r.t.Log("  meanwhile", i.name)
		i.play(r)

		j := r.expect(r.id, "the job does not say that it waits for its client", waitsForClient)
		if before != nil && len(before.Members) == 0 && j.Generation != before.Generation {
			r.t.Fatalf("the suspended job has taken workers without its client: %v", j)
		}
		if holds := !strings.HasPrefix(j.Reason, "suspended"); holds != (len(jobjson.AtWork(j)) > 0) {
			r.t.Fatalf("users see the workers %v for a job that is %s", jobjson.AtWork(j), j.Reason)
		}
		before = j
	}
}

func waitsForClient(j *pb.Job) bool {
	return j.GetState() == pb.JobState_JOB_STATE_WAITING && strings.Contains(j.Reason, "waiting for its client") && j.RecordsPerSecond == 0
}

// expect returns a job as soon as it meets a condition, or ends the test with a complaint.
func (r *clientRun) expect(id, complaint string, holds func(*pb.Job) bool) (j *pb.Job) {
	r.t.Helper()
	for began := time.Now(); time.Since(began) < clientDeadline; time.Sleep(time.Second) {
		j, _ = r.client.Job(r.t.Context(), id)
		if holds(j) {
			return j
		}
	}
	r.t.Fatalf("%s: %s is %s at %.1f records/s: %s", complaint, id, j.GetState(), j.GetRecordsPerSecond(), j.GetReason())
	return nil
}

// call starts a process of the program, which must get the job of the first.
func (r *clientRun) call() {
	var err error
	r.program, err = r.startProgram(r.settings)
	if err != nil {
		r.t.Fatal(err)
	}

	r.id = cmp.Or(r.id, r.program.id)
	if r.program.id != r.id {
		r.t.Fatalf("the same call has started %s beside %s", r.program.id, r.id)
	}
}

func (r *clientRun) killProgram() {
	if r.program != nil {
		r.program.kill()
		r.program = nil
	}
}

// programLinks cuts or heals the links between the program and the cluster.
func (r *clientRun) programLinks(change func(from, to string)) {
	for _, m := range r.machines {
		change(programHost, m.host())
		change(m.host(), programHost)
	}
}

// awaitCallback returns when the program is in its callback for an epoch. A new process may first get earlier epochs,
// whose decisions were lost with the old one.
func (r *clientRun) awaitCallback(epoch int) {
	for {
		select {
		case err := <-r.program.ended:
			r.t.Fatalf("the program has ended before the callback of epoch %d: %v", epoch, err)
		case <-time.After(clientDeadline):
			r.t.Fatalf("no callback for epoch %d: %v", epoch, r.program.sees())
		case c := <-r.program.called:
			r.weights[c.epoch] = cmp.Or(r.weights[c.epoch], c.weights)
			if c.epoch > epoch || c.weights != r.weights[c.epoch] {
				r.t.Fatalf("called for epoch %d with the weights %x, want epoch %d with %x", c.epoch, c.weights, epoch, r.weights[epoch])
			}
			if c.epoch == epoch {
				return
			}
			r.program.release <- struct{}{}
		}
	}
}

// submitRival submits a job that needs all workers.
func (r *clientRun) submitRival(priority int) string {
	return submit(r.t, r.client, r.dir, []string{"name=rival", "epochs=1", fmt.Sprint("priority=", priority), fmt.Sprint("workers.min=", r.workers)})
}

func (r *clientRun) yieldsTo(rival string) {
	r.expect(rival, "a client holds the cluster", func(j *pb.Job) bool { return j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED })
}

// loseLeader switches the leader off until the others have elected a new one.
func (r *clientRun) loseLeader() {
	nodes, err := r.client.Nodes(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}

	f := fault{who: nodes.Coordinators[slices.IndexFunc(nodes.Coordinators, (*pb.Coordinator).GetLeader)].Id}
	r.switchOff(f)
	time.Sleep(longest)
	r.switchOn(f)
}

// outage kills all coordinators for a while.
func (r *clientRun) outage(lasts time.Duration) {
	r.killAll("c")
	time.Sleep(lasts)
	r.restartAll()
}
