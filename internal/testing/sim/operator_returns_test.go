package sim

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/workflow/backup"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// TestReturns takes a cluster back in time in every way, in an order that a seed draws, while clients wait for their jobs.
func TestReturns(t *testing.T) {
	if *operatorSeeds == 0 && *only == 0 {
		tier.From(t, tier.CI)
	}
	for seed := cmp.Or(*only, 1); seed <= cmp.Or(*only, *operatorSeeds, tier.Pick[uint64](1, 20)); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			operate(t, seed, 1, func(o *operator) (plan []func()) {
				r := &returns{operator: o, ids: map[string]bool{}}
				plan = []func(){func() { r.round(r.byBackup) }, func() { r.round(r.byCopy) }, func() { r.round(r.bySnapshot) },
					func() { r.grow(); r.grow(); r.round(r.byForgetting) }}
				o.dice.Shuffle(len(plan), func(i, j int) { plan[i], plan[j] = plan[j], plan[i] })
				return plan
			})
		})
	}
}

// returns is an operator whose worker keeps its files.
type returns struct {
	*operator
	ids       map[string]bool // that were given
	unnoticed bool            // the cluster cannot know that it has gone back until the worker returns
	models    []*waiter
}

// waiter is a user with a client of their own, and one job.
type waiter struct {
	*client.Client
	id, sha256 string
}

func (r *returns) submit(overrides ...string) *waiter {
	r.serial++
	c, err := client.New(client.Config{Coordinators: r.addresses(), Security: r.member.Security(r.desk()), Patience: time.Hour})
	r.must(err)
	r.t.Cleanup(func() { c.Close() })
	request := &pb.SubmitRequest{JobYaml: []byte(shortJob), Overrides: append(overrides, fmt.Sprint("seed=", r.serial))}
	request.DataRoot, err = c.SendData(r.ctx(), r.dir, []string{filepath.Join(r.dir, "train.csv")}, nil)
	r.must(err)
	answer, err := c.Submit(r.ctx(), request)
	r.must(err)
	if r.ids[answer.JobId] && !r.unnoticed {
		r.t.Errorf("the id %s was given twice", answer.JobId)
	}
	r.ids[answer.JobId] = true
	return &waiter{Client: c, id: answer.JobId}
}

func (r *returns) finish(jobs ...*waiter) {
	for _, w := range jobs {
		w.sha256, r.models = finish(r.t, w.Client, w.id), append(r.models, w)
	}
}

// round lets jobs end and users be revoked after a moment to which the cluster then goes back.
func (r *returns) round(mark func() (goBack func())) {
	w := r.machines["w1"]
	unfinished := r.submit()
	goBack := mark()
	r.start(w)
	r.finish(unfinished, r.submit())
	waiting, ended := r.submit("workers.min=2", "lanes=2"), make(chan error, 1)
	ctx, cancel := context.WithTimeout(r.t.Context(), recovery)
	defer cancel()
	go func() { ended <- waiting.Watch(ctx, waiting.id, func(*pb.WatchResponse) error { return nil }) }()
	r.revoke()
	if time.Sleep(time.Second); r.coin() {
		r.kill(fault{who: w.id})
	}
	end := r.endOf(unfinished)
	goBack()
	later := []*waiter{r.submit(), r.submit()} // with the numbers of the last two, if those were given again
	r.restart(fault{who: w.id})
	r.finish(later...)
	if r.unnoticed = false; r.endOf(unfinished) > end {
		r.t.Errorf("%s was trained again", unfinished.id)
	}
	r.checkWaiting(waiting, ended)
	time.Sleep(10 * time.Second) // in which the leader copies the models
	r.terminate(fault{who: w.id})
	for _, m := range r.models {
		h := sha256.New()
		if err := m.Download(r.ctx(), m.id, h); err != nil || fmt.Sprintf("%x", h.Sum(nil)) != m.sha256 {
			r.t.Errorf("the model of %s: %x, %v; want %s", m.id, h.Sum(nil), err, m.sha256)
		}
	}
}

// endOf returns when a job has last ended, in nanoseconds.
func (r *returns) endOf(w *waiter) int64 {
	j, err := w.Job(r.ctx(), w.id)
	r.must(err)
	return j.EndedAt.AsTime().UnixNano()
}

// checkWaiting checks that a job that never ran is back, or that its client and the report both call it lost.
func (r *returns) checkWaiting(w *waiter, ended <-chan error) {
	report, err := r.admin.Report(r.ctx())
	r.must(err)
	listed := slices.ContainsFunc(report.Lost, func(j *pb.LostJob) bool { return j.Id == w.id })
	if j, err := w.Cancel(r.ctx(), w.id); listed != (err != nil) || err == nil && j.WorkersMin != 2 {
		r.t.Errorf("cancelling %s: %v, %v; the report is %v", w.id, j, err, report)
	}
	if err := <-ended; listed && !strings.Contains(fmt.Sprint(err), "is lost") {
		r.t.Errorf("the wait for the lost %s ends with %v", w.id, err)
	}
}

func (r *returns) byBackup() func() {
	r.must(backup.Save(r.ctx(), r.admin.Client, io.Discard, r.backupFile(), true))
	return func() {
		s := r.group[0]
		r.kill(fault{who: s.id})
		s.out = true
		r.bootstrap(1, []string{s.host()})
		r.must(backup.Restore(r.ctx(), r.admin.Client, io.Discard, r.backupFile()))
	}
}

func (r *returns) byCopy() func() {
	return r.byImage("a copy", func(to, from string) error { return os.CopyFS(to, os.DirFS(from)) })
}

func (r *returns) bySnapshot() func() { return r.byImage("a snapshot", snapshotDisk) }

func (r *returns) byImage(kind string, take func(to, from string) error) func() {
	s := r.group[0]
	image := filepath.Join(r.dir, fmt.Sprint("image", r.serial))
	r.terminate(fault{who: s.id})
	r.must(take(image, s.disk))
	r.boot(s)
	return func() {
		r.t.Log("go back to", kind)
		r.kill(fault{who: s.id})
		s.disk = image
		r.boot(s)
		report, err := r.admin.Report(r.ctx())
		r.must(err)
		// Some file systems cannot tell a copy either.
		r.unnoticed = !slices.ContainsFunc(report.CameBack, func(f *pb.Finding) bool { return time.Since(f.At.AsTime()) < 5*time.Second })
	}
}

// byForgetting cuts the first of three coordinators off. It later continues alone, and then meets the others again.
func (r *returns) byForgetting() func() {
	s, others := r.group[0], r.group[1:]
	r.group = others
	r.isolate(fault{who: s.id})
	r.terminate(fault{who: s.id})
	return func() {
		r.t.Log("forget the majority")
		_, err := coordinator.ForgetOthers(r.config(s))
		r.must(err)
		r.boot(s)
		r.reconnect(fault{who: s.id})
		for _, other := range others {
			select {
			case err := <-other.now.done:
				if other.now, other.out = nil, true; !strings.Contains(fmt.Sprint(err), "now has the jobs") {
					r.t.Errorf("%s ends with %v", other.id, err)
				}
			case <-time.After(recovery):
				r.t.Fatalf("%s keeps running", other.id)
			}
		}
		r.setGroup([]*server{s})
	}
}

// snapshotDisk copies a disk so that a coordinator cannot tell it from the original.
func snapshotDisk(to, from string) error {
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		return err
	}
	return filepath.WalkDir(to, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.Name() != "origin" {
			return err
		}
		return cmp.Or(os.Remove(path), os.Link(from+strings.TrimPrefix(path, to), path))
	})
}
