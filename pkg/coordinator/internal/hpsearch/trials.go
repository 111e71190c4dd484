package hpsearch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// trials runs the trials of one search.
type trials struct {
	*Driver
	leading  context.Context // leading is cancelled when this node stops being the leader.
	search   *cluster.Search // search is the state of the search when this leader began to run it.
	baseline *pb.SubmitRequest
	study    *search.Study
	report   search.Report // the recorded trials
}

// runStudy runs the unfinished trials of a search. It returns nil if the search has a best trial afterwards.
func (d *Driver) runStudy(leading, ctx context.Context, h *cluster.Search) (err error) {
	defer panics.Catch(&err) // Turn a panic into an error. Otherwise the same search would crash each new leader in turn.
	request := &pb.SubmitSearchRequest{}
	if err := proto.Unmarshal(h.Request, request); err != nil {
		return err
	}
	s := &trials{Driver: d, leading: leading, search: h, baseline: baselineOf(request, h.Data)}
	read, err := d.Intake.Search(ctx, intake.Request{Job: s.baseline, Search: request, Resolved: h.Spec})
	if err != nil {
		return err
	}
	if read.JobYAML != nil {
		s.baseline.JobYaml, s.baseline.Overrides = read.JobYAML, nil
	}
	s.report, err = reportOf(h)
	if err != nil {
		return err
	}
	s.study = &search.Study{Search: read.Plan, Parallel: int(request.Parallel), Job: h.Spec, Epochs: read.Epochs, EarlyStop: read.EarlyStop}
	s.study.IsBaseline = func(settings []string) bool {
		// Ignore the error. The trial then does not count as the baseline, and is validated and trained like any other.
		same, _ := d.Intake.IsBaseline(ctx, intake.Request{Job: s.baseline, Settings: settings})
		return same
	}
	s.study.Run, s.study.Record, s.study.Workers = s.train, s.record, d.Workers
	report, err := s.study.Continue(ctx, search.Report{Baseline: s.report.Baseline, Trials: slices.Clone(s.report.Trials)})
	if err == nil {
		_, err = report.Winner(objectiveOf(h))
	}
	return err
}

// record commits a trial to the replicated state. It implements search.Study.Record.
func (s *trials) record(t search.Trial) error {
	op, err := recordOf(s.search.ID, t)
	if err != nil {
		return err
	}
	s.report.Add(t)
	if best := s.report.Best(); best != nil {
		op.Best = best.Job
	}
	_, err = s.Propose(op)
	return err
}

// train implements [search.Study.Run]. It submits the trial's job, and reports each finished epoch until the job ends.
// The job is cancelled only if successive halving stops the trial. If this node stops being the leader, the job keeps
// running.
func (s *trials) train(ctx context.Context, t search.Trial, epoch func(float64)) (o search.Outcome, err error) {
	o.Job, err = s.submit(ctx, t)
	if err != nil {
		return o, err
	}
	objective := objectiveOf(s.search)
	follow := objective.Follow(epoch)
	var seen *cluster.Job
	for {
		changed := s.Changed()
		j, err := s.Job(o.Job)
		if err != nil {
			return o, err
		}
		if j != seen {
			follow(s.ToJob(j))
			seen = j
		}
		switch {
		case j.Phase == cluster.Succeeded:
			return objective.Outcome(s.ToJob(j)), nil
		// The search's data are missing, for example after a restore from a backup. That is not the trial's fault, so
		// resume the job once the data are back.
		case j.Phase == cluster.Failed && s.Jobs.Fetch(ctx, s.search, 0) != nil:
			if err := s.resume(ctx, t, j.ID); err != nil {
				return o, err
			}
			continue
		case j.Phase.Ended():
			return o, fmt.Errorf("job %s %s", j.ID, j.Reason)
		}
		if err := s.Await(ctx, changed); err != nil {
			if cause := context.Cause(ctx); errors.Is(cause, search.ErrStopped) {
				s.cancel(o.Job, cause)
			}
			// Wait for ctx, which ends when this node stops being the leader. Returning an error before that would mark
			// the trial as failed.
			<-ctx.Done()
			return o, err
		}
	}
}

// resume queues a failed job again as soon as the search's data are available again. It returns an error only if ctx
// has ended.
func (s *trials) resume(ctx context.Context, t search.Trial, job string) error {
	defer s.blocked.Delete(s.search.ID)
	for {
		err := s.Jobs.Fetch(ctx, s.search, 0)
		if err == nil {
			if _, err = s.Propose(&cluster.Resume{Job: job}); err == nil || errors.Is(err, cluster.ErrPhase) {
				return nil
			}
		}
		if err := s.backOff(ctx, t, err); err != nil {
			return err
		}
	}
}

// backOff reports to users why a trial is waiting, and then sleeps until the next attempt.
func (s *trials) backOff(ctx context.Context, t search.Trial, why error) error {
	s.blocked.Store(s.search.ID, fmt.Sprintf("%s waits: %v", t.Name(), status.Convert(why).Message()))
	s.Notify()
	return ctxtime.Sleep(ctx, retryEvery)
}

// cancel cancels the job of a trial that was stopped early. It retries as long as it is unknown whether the command was
// committed.
func (s *trials) cancel(job string, why error) {
	for {
		_, err := s.Propose(&cluster.Cancel{Job: job, Reason: why.Error()})
		if !errors.Is(err, s.NotLeading) || ctxtime.Sleep(s.leading, retryEvery) != nil {
			return
		}
	}
}

// submit returns the id of a trial's job, and queues the job if it does not exist yet. It returns an error only if the
// job is invalid or ctx has ended. It waits out all other problems, such as the owner's quota or missing data, because
// they must not affect the result of the search.
func (s *trials) submit(ctx context.Context, t search.Trial) (string, error) {
	if job, err := s.awaitTurn(ctx, t.Number+1); job != "" || err != nil {
		return job, err
	}
	defer s.blocked.Delete(s.search.ID)

	var op *cluster.Submit
	attempt := func() (job string, final bool, err error) {
		// Protect the job's data shards from eviction only during one attempt. During the backoff, the trial may be
		// waiting for the very disk space that they occupy.
		ctx, release := s.HoldShards(ctx)
		defer release()
		if op == nil {
			op, err = s.check(ctx, t)
			if s.invalid(ctx, t, err) {
				return "", true, errors.New(status.Convert(err).Message())
			}
			if err != nil {
				return "", false, err
			}
		}
		job, err = s.Jobs.Queue(ctx, *op)
		return job, err == nil || errors.Is(err, cluster.ErrNoData) || errors.Is(err, cluster.ErrInvalid), err
	}

	for {
		job, final, err := attempt()
		if final {
			return job, err
		}
		if err := s.backOff(ctx, t, err); err != nil {
			return "", err
		}
	}
}

// invalid reports whether a trial's job was refused because of the trial's own settings. refusal is the error from
// validating that job.
//
// To find out, invalid validates the search's baseline job again, which was valid when the search was submitted. If the
// baseline is now refused too, the cause must be a disk, a server or the data.
func (s *trials) invalid(ctx context.Context, t search.Trial, refusal error) bool {
	if status.Code(refusal) != codes.InvalidArgument || t.Baseline {
		return false
	}
	if _, err := s.Intake.Read(ctx, intake.Request{Job: s.request(t)}); err != nil {
		return ctx.Err() == nil && !errors.Is(err, child.ErrStart)
	}
	if time.Now().Before(s.Settled) { // This leader is new, so workers with enough memory for the trial may still connect.
		return false
	}
	if _, err := s.check(ctx, search.Trial{Number: search.BaselineNumber, Baseline: true}); err != nil {
		return false
	}
	// Check the trial once more, because a temporary fault may have ended before the baseline was checked.
	_, err := s.check(ctx, t)
	return status.Code(err) == codes.InvalidArgument
}

// awaitTurn waits until all trials before the given index are queued, so that workers run the trials in order. If the
// trial already has a job, awaitTurn returns the job's id immediately.
func (s *trials) awaitTurn(ctx context.Context, index int) (string, error) {
	for {
		changed := s.Changed()
		h, err := s.Search(s.search.ID)
		if err != nil {
			return "", err
		}
		if j, err := s.Job(h.Trials[index].Job); err == nil {
			return j.ID, nil
		}
		if !slices.ContainsFunc(h.Trials[:index], func(t cluster.SearchTrial) bool { return t.Job == "" && !t.Done }) {
			return "", nil
		}
		if err := s.Await(ctx, changed); err != nil {
			<-ctx.Done() // Wait for ctx to end. Returning an error before that would mark the trial as failed.
			return "", err
		}
	}
}

// request returns the request for a trial's job: the baseline, with the trial's settings as overrides.
func (s *trials) request(t search.Trial) *pb.SubmitRequest {
	r := proto.CloneOf(s.baseline)
	r.Overrides = append(r.Overrides, t.Settings...)
	return r
}

// check validates the job of a trial, and returns the Raft command that queues it.
func (s *trials) check(ctx context.Context, t search.Trial) (*cluster.Submit, error) {
	h := s.search
	op, err := s.Jobs.Check(ctx, h, s.request(t))
	if err != nil {
		return nil, err
	}
	if err := checkSearchEpochs(h.Planned, op.Epochs); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	op.Search, op.Trial, op.Owner, op.Settings = h.ID, t.Number+1, h.Owner, pathscope.RedactAll(op.Settings)
	op.Notes = append(slices.Clip(op.Notes), t.Name()+" of search "+h.ID)
	workers := s.Workers()
	// If trials run in parallel, limit this trial's job to its share of the workers. Set no limit if that share is the
	// whole cluster, so that the job can also use workers that join later.
	if n := s.study.WorkersFor(t, workers); n < workers {
		op.MaxWorkers = max(op.MinWorkers, min(op.MaxWorkers, n))
	}
	return op, nil
}
