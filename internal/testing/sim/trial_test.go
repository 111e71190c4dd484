package sim

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var verbose = flag.Bool("logs", false, "shows the logs of all processes in the tests of long jobs")

// longJob is a job of one epoch, with one record per lane, that takes the time and the bytes of a large one.
type longJob struct {
	lanes, steps int
	lane         time.Duration // to train on a record, at the typical speed; evaluating it takes half as long
	tests        int           // records
	// gradient and state are bytes: see the layer ballast.
	gradient, state int
	noise           bool   // see there too
	layers          string // further layers, each followed by a comma
	settings        []string
}

// request writes the data to a folder, and returns what submits the job.
func (j longJob) request(t *testing.T, dir string) *pb.SubmitRequest {
	writeTable(t, filepath.Join(dir, "train.csv"), j.lanes*j.steps)
	data := "format: csv, train: train.csv, target: y"
	if j.tests > 0 {
		writeTable(t, filepath.Join(dir, "test.csv"), j.tests)
		data += ", test: test.csv"
	}
	text := fmt.Sprintf("name: long\ndata: {%s}\nmodel: [dense: 3, %s ballast: {gradient: %d, state: %d, noise: %t}, work: %g, dense: 1]\n"+
		"loss: mae\noptimizer: {adam: {lr: 0.001}}\nepochs: 1\nglobal_batch: %d\nlanes: %[7]d\n", data, j.layers, j.gradient, j.state, j.noise, j.lane.Seconds(), j.lanes)
	return &pb.SubmitRequest{JobYaml: []byte(text), FileName: "job.yaml", DataRoot: dir, Overrides: j.settings}
}

// run lets play cause faults while a cluster trains the job. The job must not fail, and must end with the hash
// of a calm run, having used each record once.
func (j longJob) run(t *testing.T, s site, play func(*trial)) {
	t.Helper()
	var want string
	calm := j.request(t, folder(t))
	calm.Overrides = append(slices.Clone(j.settings), "workers.min=1")
	observe(t, site{workers: 1, equip: func(m *machine) { m.speed *= 1e6 }}, calm, time.Second, func(r *trial) { want = r.succeeds(time.Minute) })
	observe(t, s, j.request(t, folder(t)), max(j.lane/20, 250*time.Millisecond), func(r *trial) {
		play(r)
		if got := r.job.GetWeightsSha256(); got != want {
			r.t.Errorf("weights %q, want those of a calm run, %s", got, want)
			return
		}
		r.net.Rate(r.machines["c1"].host(), math.Inf(1))
		download(r.t, r.client, r.id, want)
		audittest.ExactlyOnce(r.t, r.audits(), r.id+".", 1, j.lanes*j.steps, j.lanes, j.lanes)
	})
}

// trial is a cluster with a job that a user watches.
type trial struct {
	*cluster
	id    string
	poll  time.Duration
	began time.Time
	job   *pb.Job // as last seen
}

// observe starts a cluster, with one coordinator by default, submits a job, and calls play.
func observe(t *testing.T, s site, job *pb.SubmitRequest, poll time.Duration, play func(*trial)) {
	dir := folder(t)
	s.coordinators = cmp.Or(s.coordinators, 1)
	synctest.Test(t, func(t *testing.T) {
		log := zap.NewNop()
		if *verbose {
			log = zaptest.NewLogger(t)
		}
		r := &trial{cluster: newCluster(t, log, dir, s), poll: poll}
		defer r.close()
		if s.coordinators > 1 {
			r.leaderID() // A split vote can delay the first leader by several seconds.
		}
		time.Sleep(5 * time.Second) // all workers are there
		if s.upload != nil {
			var err error
			if job.DataRoot, err = r.client.SendData(t.Context(), job.DataRoot, s.upload, nil); err != nil {
				t.Fatal(err)
			}
		}
		r.began, r.id = time.Now(), r.submit(job)
		play(r)
	})
}

func (r *trial) submit(job *pb.SubmitRequest) string {
	answer, err := r.client.Submit(context.Background(), job)
	if err != nil {
		r.t.Fatalf("submit: %v", err)
	}
	return answer.GetJobId()
}

// leaderID waits until the cluster has a leader, and returns its id.
func (r *trial) leaderID() string {
	for range 60 {
		nodes, err := r.client.Nodes(context.Background())
		if err != nil {
			r.t.Fatal(err)
		}
		if i := slices.IndexFunc(nodes.Coordinators, (*pb.Coordinator).GetLeader); i >= 0 {
			return nodes.Coordinators[i].Id
		}
		time.Sleep(time.Second)
	}
	r.t.Fatal("the cluster has no leader after a minute")
	return ""
}

// close stops the cluster. If the test has failed, it shows the job's log.
func (r *trial) close() {
	if r.t.Failed() || *verbose {
		r.t.Logf("the job's log:\n%s", r.events())
	}
	if err := r.client.Close(); err != nil {
		r.t.Error(err)
	}
	r.restartAll()
	r.stop()
}

func (r *trial) events() string {
	var b strings.Builder
	err := r.client.Logs(context.Background(), r.id, false, func(e *pb.Event) error {
		fmt.Fprintf(&b, "%9.1fs  %s: %.400s\n", e.GetAt().AsTime().Sub(r.began).Seconds(), e.GetNode(), e.GetMessage())
		return nil
	})
	if err != nil {
		fmt.Fprintln(&b, err)
	}
	return b.String()
}

// watch follows the job until a condition holds or the time is over, and reports which. It ends the test if
// the job fails.
func (r *trial) watch(limit time.Duration, holds func() bool) bool {
	r.t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(min(r.poll, time.Until(end))) {
		job, err := r.client.Job(context.Background(), r.id)
		if err != nil || job.GetState() == pb.JobState_JOB_STATE_FAILED {
			r.t.Fatalf("after %s: %s%v", time.Since(r.began), job.GetError(), err)
		}
		if r.job = job; holds() {
			return true
		}
		if !time.Now().Before(end) {
			return false
		}
	}
}

func (r *trial) wait(d time.Duration) {
	r.t.Helper()
	r.watch(d, func() bool { return false })
}

// within ends the test unless a condition holds in time.
func (r *trial) within(limit time.Duration, what string, holds func() bool) {
	r.t.Helper()
	if !r.watch(limit, holds) {
		r.t.Fatalf("waited %s in vain for %s; after %s the job is at step %d of generation %d, with %v: %s %s", limit, what,
			time.Since(r.began), r.step(), r.job.GetGeneration(), r.members(), r.job.GetReason(), r.job.GetWarnings())
	}
}

func (r *trial) step() int64 { return steps(r.job) }

func (r *trial) over() bool { return r.job.GetState() == pb.JobState_JOB_STATE_SUCCEEDED }

func (r *trial) members() (ids []string) {
	for _, m := range r.job.GetMembers() {
		ids = append(ids, m.GetWorkerId())
	}
	return ids
}

func (r *trial) reaches(step int64, limit time.Duration) {
	r.t.Helper()
	r.within(limit, fmt.Sprint("step ", step), func() bool { return r.step() >= step || r.over() })
}

// succeeds waits for the end of the job, and returns the hash of its weights.
func (r *trial) succeeds(limit time.Duration) string {
	r.t.Helper()
	r.within(limit, "success", r.over)
	return r.job.GetWeightsSha256()
}

// repeated returns the number of steps that were begun again so far.
func (r *trial) repeated() int { return audittest.Repeated(r.t, r.audits(), r.id+".") }

// costs fails the test if the job has needed more generations, or has repeated more steps.
func (r *trial) costs(generations uint64, repeated int) {
	r.t.Helper()
	if g, n := r.job.GetGeneration(), r.repeated(); g > generations || n > repeated {
		r.t.Errorf("%d generations and %d repeated steps, want at most %d and %d", g, n, generations, repeated)
	}
}

// idle returns how long a worker has not computed since the job was submitted.
func (r *trial) idle(worker string) time.Duration {
	return time.Since(r.began) - time.Duration(r.machines[worker].busy.Load())
}
