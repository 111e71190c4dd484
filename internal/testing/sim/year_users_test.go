package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// shortJob takes one step and no time. Each seed gives another model, of about shortModelBytes.
const shortJob = `
name: short
data: {format: csv, train: train.csv, target: y}
model: [dense: 2, ballast: {gradient: 4096}, dense: 1]
loss: mse
optimizer: {sgd: {lr: 0.01}}
epochs: 1
global_batch: 32
lanes: 1
`

const (
	shortModelBytes = 6000
	searchTrials    = 3
	// terminals is the number of jobs that a user has at a time. Together they have more than there are workers.
	terminals = 3
	// patience bounds the time from the submission of a job to its end. Long jobs get ten times as much.
	patience = 2 * time.Minute
)

// work returns when the jobs of a burst have ended, and the long ones of the burst before.
func (l *lab) work(burst int, long []string) {
	var all sync.WaitGroup
	defer all.Wait()
	for _, id := range long {
		all.Go(func() { l.followLong(id) })
		l.await([]string{id}, "its workers", func(j *pb.Job) bool { return j.State == pb.JobState_JOB_STATE_RUNNING })
	}
	for _, u := range slices.Repeat(l.users, terminals) {
		all.Go(func() {
			for n := l.next(burst); n > 0; n = l.next(burst) {
				ctx, cancel := context.WithTimeout(l.t.Context(), patience)
				if err := l.do(ctx, u, n); err != nil {
					l.t.Errorf("job %d, of %s: %v", n, u.name, err)
				}
				cancel()
			}
		})
	}
	if len(long) > 0 { // they have all workers, so the short jobs cannot start otherwise
		l.await(long, "a suspension", suspended)
	}
	time.Sleep(200*time.Millisecond + time.Duration(burst)*37*time.Millisecond)
	l.crash(burst)
	for l.busy(burst) {
		l.checkWorkers(workerBudget * 3 / 2) // files in use may exceed it
		time.Sleep(time.Second)
	}
}

func suspended(j *pb.Job) bool { return strings.HasPrefix(j.GetReason(), "suspended") }

// await returns as soon as one of some jobs meets a condition.
func (l *lab) await(ids []string, what string, holds func(*pb.Job) bool) {
	for began := time.Now(); time.Since(began) < patience; time.Sleep(100 * time.Millisecond) {
		for _, id := range ids {
			if job, err := l.admin.Job(l.t.Context(), id); err == nil && holds(job) {
				return
			}
		}
	}
	l.t.Errorf("%v waited in vain for %s", ids, what)
}

// next returns the number of the next job, or 0 if the burst has had its jobs.
func (l *lab) next(burst int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.busyLocked(burst) {
		return 0
	}
	l.numbered++
	return l.numbered
}

func (l *lab) busy(burst int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.busyLocked(burst)
}

func (l *lab) busyLocked(burst int) bool {
	return l.numbered < *yearJobs*(burst+1)/bursts() && !l.t.Failed()
}

// do runs job number n, which decides what kind of job it is.
func (l *lab) do(ctx context.Context, u *user, n int) error {
	r := &pb.SubmitRequest{JobYaml: []byte(shortJob), Overrides: []string{fmt.Sprint("seed=", n)}}
	want := pb.JobState_JOB_STATE_SUCCEEDED
	switch {
	case n%100 == 13:
		return l.search(ctx, u, n, r)
	case n%25 == 7:
		r.Overrides, want = append(r.Overrides, "optimizer.sgd.lr=1e30", "epochs=5"), pb.JobState_JOB_STATE_FAILED
	case n%25 == 19:
		r.JobYaml, want = []byte(jobFile), pb.JobState_JOB_STATE_CANCELLED
	}
	id, err := l.submit(ctx, u, l.dataOf(n), r)
	if err == nil && want == pb.JobState_JOB_STATE_CANCELLED {
		time.Sleep(time.Duration(n%7) * 100 * time.Millisecond)
		_, err = u.Cancel(ctx, id)
	}
	if err == nil {
		_, err = l.follow(ctx, u, id, want)
	}
	return err
}

// dataOf returns the folder with the data of job number n. Every tenth job has data of its own.
func (l *lab) dataOf(n int) string {
	if n%10 != 0 {
		return l.dir
	}
	dir := filepath.Join(l.dir, "tables", fmt.Sprint(n))
	text, err := os.ReadFile(filepath.Join(l.dir, "train.csv"))
	if err = errors.Join(err, os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "train.csv"), fmt.Appendf(text, "1,1,3.%05d\n", n), 0o644)); err != nil {
		l.t.Error(err)
	}
	return dir
}

// submit uploads the data in a folder, and submits a job.
func (l *lab) submit(ctx context.Context, u *user, dir string, r *pb.SubmitRequest) (id string, err error) {
	err = l.withData(ctx, u, dir, r, func() error {
		answer, err := u.Submit(ctx, r)
		id = answer.GetJobId()
		return err
	})
	return id, err
}

// withData uploads the data of a job, and calls send. If the cluster is full or has evicted the upload, it tries again.
func (l *lab) withData(ctx context.Context, u *user, dir string, r *pb.SubmitRequest, send func() error) (err error) {
	for {
		if r.DataRoot, err = u.SendData(ctx, dir, []string{filepath.Join(dir, "train.csv")}, nil); err == nil {
			err = send()
		}
		var refusal *client.Error
		switch {
		case !errors.As(err, &refusal):
			return err
		case l.makeRoom(ctx, refusal.Message):
			l.count("refusals", 1)
		case refusal.DataMissing:
			l.count("repeated uploads", 1)
		default:
			return err
		}
		time.Sleep(time.Second)
	}
}

// suggested matches a job in the advice of a full store.
var suggested = regexp.MustCompile(`(\w+-\d+) \([\d.]+ \w+, (?:succeeded|failed|cancelled)`)

// makeRoom reports whether a message names jobs to delete. The administrator then deletes those, and some
// others, at most once per second.
func (l *lab) makeRoom(ctx context.Context, message string) bool {
	var ids []string
	for _, match := range suggested.FindAllStringSubmatch(message, -1) {
		ids = append(ids, match[1])
	}
	if len(ids) == 0 {
		return false
	}
	l.mu.Lock()
	if time.Since(l.tidied) < time.Second {
		l.mu.Unlock()
		return true
	}
	l.tidied = time.Now()
	l.counts["full stores"]++
	ids = append(ids, slices.Sorted(maps.Keys(l.models))[:len(l.models)/16]...)
	ids = slices.DeleteFunc(ids, func(id string) bool { return l.deleted[id] || l.followed[id] })
	for _, id := range ids {
		l.deleted[id] = true
		delete(l.models, id)
	}
	l.mu.Unlock()
	for _, id := range ids {
		var refusal *client.Error
		if err := l.admin.Delete(ctx, id); errors.As(err, &refusal) && refusal.Code == codes.FailedPrecondition { // its search runs
			l.mu.Lock()
			delete(l.deleted, id)
			l.mu.Unlock()
		}
	}
	return true
}

// follow watches a job until it has ended, which it must in the wanted state. It records the model, and the longest
// time for which the job did not run.
func (l *lab) follow(ctx context.Context, u *user, id string, want pb.JobState) (job *pb.Job, err error) {
	l.mu.Lock()
	l.followed[id] = true
	l.mu.Unlock()
	var longest time.Duration
	since := time.Now()
	err = u.watch(ctx, id, func(r *pb.WatchResponse) error {
		if r.Job == nil {
			return nil
		}
		if job.GetState() == pb.JobState_JOB_STATE_RUNNING {
			since = time.Now()
		}
		if suspended(r.Job) && !suspended(job) {
			l.count("suspensions", 1)
		}
		job, longest = r.Job, max(longest, time.Since(since))
		l.makeRoom(ctx, strings.Join(job.Warnings, "\n"))
		return nil
	})
	if err != nil || job.State != want {
		return nil, fmt.Errorf("%s is not %s: %v; last seen: %v", id, want, err, job)
	}
	l.count(strings.ToLower(strings.TrimPrefix(want.String(), "JOB_STATE_")), 1)
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.followed, id)
	if l.waits[job.Priority] = max(l.waits[job.Priority], longest); want == pb.JobState_JOB_STATE_SUCCEEDED && !l.deleted[id] {
		l.models[id] = job.WeightsSha256
	}
	return job, nil
}

// watch is Watch that repeats the job every five seconds, so that a warning that lasts is seen again.
func (u *user) watch(ctx context.Context, id string, see func(*pb.WatchResponse) error) error {
	for {
		while, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := u.Watch(while, id, see)
		again := err != nil && while.Err() != nil && ctx.Err() == nil
		if cancel(); !again {
			return err
		}
	}
}

// search runs a hyperparameter search on the cluster. The model of its best trial must stay.
func (l *lab) search(ctx context.Context, u *user, n int, r *pb.SubmitRequest) error {
	var answer *pb.SubmitSearchResponse
	section := fmt.Appendf(nil, "search: {trials: %d, method: random, fields: {optimizer.sgd.lr: {from: 0.001, to: 0.1}}}", searchTrials)
	r.Overrides = append(r.Overrides, "data.validation=train.csv")
	err := l.withData(ctx, u, l.dataOf(n), r, func() (err error) {
		answer, err = u.SubmitSearch(ctx, &pb.SubmitSearchRequest{Job: r, SearchYaml: section})
		return err
	})
	if err != nil {
		return err
	}
	var search *pb.Search
	err = u.WatchSearch(ctx, answer.SearchId, func(s *pb.Search) error {
		search = s
		l.makeRoom(ctx, s.Reason)
		return nil
	})
	if err != nil || search.State != pb.JobState_JOB_STATE_SUCCEEDED {
		return fmt.Errorf("the search has not succeeded: %v; last seen: %v", err, search)
	}
	l.count("searches", 1)
	_, err = l.follow(ctx, u, search.Best.JobId, pb.JobState_JOB_STATE_SUCCEEDED)
	return err
}

// beginLongJobs lets two users start a job of low priority each. They have taken a step when it returns.
func (l *lab) beginLongJobs() (ids []string) {
	for _, u := range l.users[:2] {
		id, err := l.submit(l.t.Context(), u, l.dir, &pb.SubmitRequest{JobYaml: []byte(jobFile), Overrides: []string{"priority=-1", "workers.min=2", noCheckpoints}})
		l.must(err)
		ids = append(ids, id)
	}
	time.Sleep(2 * time.Second)
	return ids
}

func (l *lab) followLong(id string) {
	ctx, cancel := context.WithTimeout(l.t.Context(), 10*patience)
	defer cancel()
	if job, err := l.follow(ctx, l.admin, id, pb.JobState_JOB_STATE_SUCCEEDED); err != nil {
		l.t.Error(err)
	} else if job.WeightsSha256 != l.calm {
		l.t.Errorf("%s has the weights %s, want those of a calm run, %s", id, job.WeightsSha256, l.calm)
	}
}

func (l *lab) count(what string, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts[what] += n
}
