package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The leader runs each search as a tune.Study whose trials are jobs, and records every decision in
// Raft. A new leader continues from those records: it finds the jobs of the trials that are not
// done, and reads their epochs again from the replicated history.

// searchRetry is the time before the leader tries again to submit a trial, or to run a search.
const searchRetry = time.Second

// runSearches drives all running searches until the leadership ends.
func (l *leader) runSearches() {
	var driving sync.WaitGroup
	defer driving.Wait()
	stops := map[string]context.CancelFunc{}
	for {
		changed := l.c.fsm.changed.next()
		for id, stop := range stops {
			if h, err := l.c.fsm.search(id); err != nil || h.Phase.Ended() {
				stop()
				delete(stops, id)
			}
		}
		for _, h := range l.c.fsm.searches() {
			if !h.Phase.Ended() && stops[h.ID] == nil {
				ctx, stop := context.WithCancel(l.ctx)
				stops[h.ID] = stop
				driving.Go(func() { l.driveSearch(ctx, h.ID) })
			}
		}
		if l.awaitChange(l.ctx, changed) != nil {
			return
		}
	}
}

// driveSearch runs a search to its end, unless ctx ends first.
func (l *leader) driveSearch(ctx context.Context, id string) {
	defer l.blocked.Delete(id)
	for {
		h, err := l.c.fsm.search(id)
		if err != nil || h.Phase.Ended() {
			return
		}
		end := &cluster.EndSearch{Search: id}
		if err = l.runStudy(ctx, h); err != nil {
			end.Error = err.Error()
		}
		if ctx.Err() == nil && !errors.Is(err, errNotLeading) && !errors.Is(err, child.ErrStart) {
			if _, err := l.c.propose(end); err == nil {
				l.log.Info("search ended", zap.String("search", id), zap.String("owner", h.Owner), zap.String("error", end.Error))
				return
			}
		}
		if ctxtime.Sleep(ctx, searchRetry) != nil {
			return
		}
	}
}

// searchDriver runs the trials of one search.
type searchDriver struct {
	l        *leader
	search   *cluster.Search // as it was when the driver began
	baseline *pb.SubmitRequest
	study    *tune.Study
	report   tune.Report // the recorded trials
}

// runStudy runs the trials that are not done. It returns nil if the search then has a winner.
func (l *leader) runStudy(ctx context.Context, h *cluster.Search) (err error) {
	defer panics.Catch(&err) // it would end each leader in turn
	request := &pb.SubmitSearchRequest{}
	if err := proto.Unmarshal(h.Request, request); err != nil {
		return err
	}
	d := &searchDriver{l: l, search: h, baseline: baselineOf(request, h.Data)}
	read, err := l.c.intake.Search(ctx, intake.Request{Job: d.baseline, Search: request, Resolved: h.Spec})
	if err != nil {
		return err
	}
	if d.report, err = reportOf(h); err != nil {
		return err
	}
	d.study = &tune.Study{Search: read.Plan, Parallel: int(request.Parallel), Job: h.Spec, Epochs: read.Epochs, EarlyStop: read.EarlyStop}
	d.study.IsBaseline = func(settings []string) bool {
		same, _ := l.c.intake.IsBaseline(ctx, intake.Request{Job: d.baseline, Settings: settings}) // otherwise the trial is checked and trained
		return same
	}
	d.study.Run, d.study.Record, d.study.Workers = d.train, d.record, d.workers
	report, err := d.study.Continue(asOwner(ctx, h), tune.Report{Baseline: d.report.Baseline, Trials: slices.Clone(d.report.Trials)})
	if err == nil {
		_, err = report.Winner(objectiveOf(h))
	}
	return err
}

// asOwner returns a context in which jobs are checked as if the owner of a search submitted them.
func asOwner(ctx context.Context, h *cluster.Search) context.Context {
	return peer.NewContext(ctx, &peer.Peer{AuthInfo: caller{secure.ParseRole(h.Role), h.Owner}})
}

// record implements tune.Study.Record.
func (d *searchDriver) record(t tune.Trial) error {
	op, err := recordOf(d.search.ID, t)
	if err != nil {
		return err
	}
	d.report.Add(t)
	if best := d.report.Best(); best != nil {
		op.Best = best.Job
	}
	_, err = d.l.c.propose(op)
	return err
}

// workers returns the number of workers that are alive.
func (d *searchDriver) workers() (n int) {
	d.l.mu.Lock()
	defer d.l.mu.Unlock()
	now := time.Now()
	for _, s := range d.l.sessions {
		if s.alive(now, d.l.c.conf) {
			n++
		}
	}
	return n
}

// train implements tune.Study.Run. Only successive halving cancels the job: when the leadership
// ends, it goes on.
func (d *searchDriver) train(ctx context.Context, t tune.Trial, epoch func(float64)) (o tune.Outcome, err error) {
	if o.Job, err = d.submit(ctx, t); err != nil {
		return o, err
	}
	objective := objectiveOf(d.search)
	follow := objective.Follow(epoch)
	var seen *cluster.Job
	for {
		changed := d.l.c.fsm.changed.next()
		j, err := d.l.c.fsm.job(o.Job)
		if err != nil {
			return o, err
		}
		if j != seen {
			follow(toJob(j, nil))
			seen = j
		}
		switch {
		case j.Phase == cluster.Succeeded:
			return objective.Outcome(toJob(j, nil)), nil
		case j.Phase == cluster.Failed && d.fetchData(ctx, 0) != nil: // as after a restore
			if err := d.resume(ctx, t, j.ID); err != nil {
				return o, err
			}
			continue
		case j.Phase.Ended():
			return o, fmt.Errorf("job %s %s", j.ID, j.Reason)
		}
		if err := d.l.awaitChange(ctx, changed); err != nil {
			if cause := context.Cause(ctx); errors.Is(cause, tune.ErrStopped) {
				d.cancel(o.Job, cause)
			}
			<-ctx.Done() // it ends with the leadership; an error before that would fail the trial
			return o, err
		}
	}
}

// resume queues a failed job again once the data of the search are back. It returns an error only
// if ctx has ended.
func (d *searchDriver) resume(ctx context.Context, t tune.Trial, job string) error {
	defer d.l.blocked.Delete(d.search.ID)
	for {
		err := d.fetchData(ctx, 0)
		if err == nil {
			if _, err = d.l.c.propose(&cluster.Resume{Job: job}); err == nil || errors.Is(err, cluster.ErrPhase) {
				d.l.wake()
				return nil
			}
		}
		if err := d.backOff(ctx, t, err); err != nil {
			return err
		}
	}
}

// backOff publishes why a trial waits, and pauses before the next attempt.
func (d *searchDriver) backOff(ctx context.Context, t tune.Trial, why error) error {
	d.l.blocked.Store(d.search.ID, fmt.Sprintf("%s waits: %v", t.Name(), plain(why)))
	d.l.c.fsm.changed.fire()
	return ctxtime.Sleep(ctx, searchRetry)
}

// fetchData copies the uploads of the search from the other coordinators, unless this one has them.
func (d *searchDriver) fetchData(ctx context.Context, timeout time.Duration) error {
	for _, root := range d.search.Uploads {
		if err := d.l.c.files.Fetch(ctx, root, timeout); err != nil {
			return err
		}
	}
	return nil
}

// cancel ends the job of a trial that was stopped.
func (d *searchDriver) cancel(job string, why error) {
	for {
		_, err := d.l.c.propose(&cluster.Cancel{Job: job, Reason: why.Error()})
		if !errors.Is(err, errNotLeading) || ctxtime.Sleep(d.l.ctx, searchRetry) != nil {
			d.l.wake()
			return
		}
	}
}

// submit returns the job of a trial, and queues it if there is none. It returns an error only if
// the trial's job is invalid, or ctx has ended. For anything else it waits, such as the owner's
// limits or missing data, because the result of a search must not depend on that.
func (d *searchDriver) submit(ctx context.Context, t tune.Trial) (string, error) {
	if job, err := d.awaitTurn(ctx, t.Number+1); job != "" || err != nil {
		return job, err
	}
	defer d.l.blocked.Delete(d.search.ID)
	var op *cluster.Submit
	for {
		var err error
		if op == nil {
			if op, err = d.check(ctx, t); d.invalid(ctx, t, err) {
				return "", plain(err)
			}
		}
		if err == nil {
			var job string
			if job, err = d.queue(ctx, op); err == nil || errors.Is(err, cluster.ErrNoData) || errors.Is(err, cluster.ErrInvalid) {
				d.l.wake()
				return job, err
			}
		}
		if err := d.backOff(ctx, t, err); err != nil {
			return "", err
		}
	}
}

// queue stores the shards of a trial's job, and proposes it.
func (d *searchDriver) queue(ctx context.Context, op *cluster.Submit) (job string, err error) {
	if err := d.l.c.files.EnsureRoom(op); err != nil {
		return "", err
	}
	stored := *op // a later attempt must not repeat a warning
	release, err := d.l.c.files.StoreShards(ctx, &stored)
	if err != nil {
		return "", err
	}
	defer release()
	return d.l.c.propose(&stored)
}

// invalid reports whether check refused a trial because of its settings. The baseline passed when
// the search was submitted. If it is refused too, the cause is a disk, a server or the data.
func (d *searchDriver) invalid(ctx context.Context, t tune.Trial, refusal error) bool {
	if status.Code(refusal) != codes.InvalidArgument || t.Baseline {
		return false
	}
	if _, err := d.l.c.intake.Read(ctx, intake.Request{Job: d.request(t)}); err != nil {
		return ctx.Err() == nil && !errors.Is(err, child.ErrStart)
	}
	if time.Since(d.l.since) < d.l.c.conf.WorkerTTL { // workers with more memory may still connect
		return false
	}
	if _, err := d.check(ctx, tune.Trial{Number: tune.BaselineNumber, Baseline: true}); err != nil {
		return false
	}
	_, err := d.check(ctx, t) // the fault may have ended in between
	return status.Code(err) == codes.InvalidArgument
}

// awaitTurn waits until all earlier trials are queued, so that workers take trials in order. It
// returns the job of the trial with this index if it has one already.
func (d *searchDriver) awaitTurn(ctx context.Context, index int) (string, error) {
	for {
		changed := d.l.c.fsm.changed.next()
		h, err := d.l.c.fsm.search(d.search.ID)
		if err != nil {
			return "", err
		}
		if j, err := d.l.c.fsm.job(h.Trials[index].Job); err == nil {
			return j.ID, nil
		}
		if !slices.ContainsFunc(h.Trials[:index], func(t cluster.SearchTrial) bool { return t.Job == "" && !t.Done }) {
			return "", nil
		}
		if err := d.l.awaitChange(ctx, changed); err != nil {
			<-ctx.Done() // as in train
			return "", err
		}
	}
}

// request returns the job of a trial.
func (d *searchDriver) request(t tune.Trial) *pb.SubmitRequest {
	r := proto.CloneOf(d.baseline)
	r.Overrides = append(r.Overrides, t.Settings...)
	return r
}

// check returns the command that queues the job of a trial.
func (d *searchDriver) check(ctx context.Context, t tune.Trial) (*cluster.Submit, error) {
	c, h := d.l.c, d.search
	if err := d.fetchData(ctx, c.files.CopyTimeout); err != nil {
		return nil, err
	}
	op, err := (&jobs{c: c}).checkJob(ctx, d.request(t))
	if err != nil {
		return nil, err
	}
	if err := checkSearchEpochs(h.Planned, op.Epochs); err != nil {
		return nil, refusal(err)
	}
	op.Search, op.Trial, op.Owner, op.Settings = h.ID, t.Number+1, h.Owner, pathscope.RedactAll(op.Settings)
	op.Notes = append(slices.Clip(op.Notes), t.Name()+" of search "+h.ID)
	workers := d.workers()
	if n := d.study.WorkersFor(t, workers); n < workers { // otherwise it may also use those that join
		op.MaxWorkers = max(op.MinWorkers, min(op.MaxWorkers, n))
	}
	return op, nil
}
