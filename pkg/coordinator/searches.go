package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxSearchEpochs bounds trials × epochs, because Raft keeps the result of each.
const maxSearchEpochs = 500_000

// checkSearchEpochs returns an error if this many trials of this length exceed maxSearchEpochs.
func checkSearchEpochs(trials, epochs int) error {
	if epochs <= maxSearchEpochs/trials {
		return nil
	}
	return fmt.Errorf("%d trials of %d epochs are more than the %d epochs that a search on a cluster may have: lower search.trials or epochs", trials, epochs, maxSearchEpochs)
}

// searches implements the Searches service. Its handlers run only on the leader, which also runs
// the trials (search_driver.go).
type searches struct {
	pb.UnimplementedSearchesServer
	c    *Coordinator
	jobs *jobs
}

// Submit checks the job, its data and its search section, and starts the search.
func (s *searches) Submit(ctx context.Context, r *pb.SubmitSearchRequest) (*pb.SubmitSearchResponse, error) {
	if r.Job == nil || r.Parallel < 0 {
		return nil, status.Error(codes.InvalidArgument, "a search needs a job, and parallel must not be negative")
	}
	baseline, err := s.jobs.checkJob(ctx, r.Job)
	if err != nil {
		return nil, err
	}
	if err := s.c.fsm.clone().AllowsPriority(userOf(ctx).name, baseline.Priority); err != nil {
		return nil, s.c.toStatus(err)
	}
	op, warnings, err := s.c.startSearch(ctx, r, baseline)
	if err != nil {
		return nil, refusal(err)
	}
	answer := &pb.SubmitSearchResponse{Warnings: warnings}
	if r.Job.ValidateOnly {
		return answer, nil
	}
	if err := s.c.files.EnsureRoom(baseline); err != nil {
		return nil, s.c.toStatus(err)
	}
	for _, root := range op.Uploads {
		if err := s.c.files.ReplicateUpload(ctx, root); err != nil {
			return nil, err
		}
	}
	answer.SearchId, err = s.c.propose(op)
	return answer, s.c.toStatus(err)
}

// startSearch returns the command that starts a search, given the checked job of its baseline.
func (c *Coordinator) startSearch(ctx context.Context, r *pb.SubmitSearchRequest, baseline *cluster.Submit) (_ *cluster.StartSearch, warnings []string, _ error) {
	read, err := c.intake.Search(ctx, intake.Request{Job: baselineOf(r, baseline.Data), Search: r, Resolved: baseline.Spec, Notes: baseline.Notes})
	plan, o, user := read.Plan, read.Objective, userOf(ctx)
	switch {
	case err != nil:
		return nil, nil, err
	case plan.Trials > cluster.MaxTrials:
		return nil, nil, fmt.Errorf("search.trials is %d; a cluster runs at most %d per search", plan.Trials, cluster.MaxTrials)
	}
	if err := checkSearchEpochs(plan.Trials, baseline.Epochs); err != nil {
		return nil, nil, err
	}
	request, err := proto.MarshalOptions{Deterministic: true}.Marshal(r)
	uploads := slices.DeleteFunc([]string{r.Job.DataRoot, baseline.DataRoot}, func(root string) bool { return !blobstore.IsID(root) })
	return &cluster.StartSearch{RequestID: r.Job.RequestId, Name: baseline.Name, Owner: user.name, Role: user.Role.String(), Request: request,
		Spec: baseline.Spec, MinWorkers: baseline.MinWorkers, Data: baseline.Data, Uploads: slices.Compact(uploads),
		Planned: plan.Trials, Metric: o.Metric, Split: o.Split, Maximize: o.Maximize}, read.Warnings, err
}

// List returns all searches, oldest first, without their requests and trials.
func (s *searches) List(context.Context, *pb.ListSearchesRequest) (*pb.ListSearchesResponse, error) {
	l, err := s.jobs.leader()
	if err != nil {
		return nil, err
	}
	answer := &pb.ListSearchesResponse{}
	for _, h := range s.c.fsm.searches() {
		m, err := l.toSearch(h)
		if err != nil {
			return nil, err
		}
		if m.Request, m.Trials = nil, nil; m.Best != nil {
			m.Best.Results = nil
		}
		answer.Searches = append(answer.Searches, m)
	}
	return answer, nil
}

// Get returns one search.
func (s *searches) Get(_ context.Context, r *pb.GetSearchRequest) (*pb.GetSearchResponse, error) {
	m, err := s.get(r.SearchId)
	return &pb.GetSearchResponse{Search: m}, err
}

func (s *searches) get(id string) (*pb.Search, error) {
	l, err := s.jobs.leader()
	if err != nil {
		return nil, err
	}
	h, err := s.c.fsm.search(id)
	if err != nil {
		return nil, s.c.toStatus(err)
	}
	return l.toSearch(h)
}

// Watch sends the search whenever it changes, until it has ended.
func (s *searches) Watch(r *pb.WatchSearchRequest, stream pb.Searches_WatchServer) error {
	l, err := s.jobs.leader()
	if err != nil {
		return err
	}
	var sent *cluster.Search
	var reason string
	for {
		changed := s.c.fsm.changed.next()
		h, err := s.c.fsm.search(r.SearchId)
		if err != nil {
			return s.c.toStatus(err)
		}
		if h != sent || l.searchReason(h) != reason {
			m, err := l.toSearch(h)
			if err == nil {
				err = stream.Send(&pb.WatchSearchResponse{Search: m})
			}
			if err != nil || h.Phase.Ended() {
				return err
			}
			sent, reason = h, m.Reason
		}
		if err := l.awaitChange(stream.Context(), changed); err != nil {
			return err
		}
	}
}

// Cancel ends a search and the jobs of its trials.
func (s *searches) Cancel(ctx context.Context, r *pb.CancelSearchRequest) (*pb.CancelSearchResponse, error) {
	if _, err := s.get(r.SearchId); err != nil {
		return nil, err
	}
	if err := s.jobs.checkOwner(ctx, r.SearchId); err != nil {
		return nil, err
	}
	if _, err := s.c.propose(&cluster.Cancel{Job: r.SearchId}); err != nil {
		return nil, s.c.toStatus(err)
	}
	s.jobs.wake()
	m, err := s.get(r.SearchId)
	return &pb.CancelSearchResponse{Search: m}, err
}

// searchReason says why a search has failed, why its next trial cannot be submitted, or why none of
// its jobs is running.
func (l *leader) searchReason(h *cluster.Search) (reason string) {
	if h.Phase.Ended() {
		return h.Error
	}
	if blocked, ok := l.blocked.Load(h.ID); ok {
		return blocked.(string)
	}
	for i, t := range h.Trials {
		if t.Done {
			continue
		}
		switch j, err := l.c.fsm.job(t.Job); {
		case err != nil:
		case j.Phase == cluster.Running:
			return ""
		case reason == "" && !j.HeldAt.IsZero():
			trial := tune.Trial{Number: i - 1}
			reason = fmt.Sprintf("%s (job %s): %s", trial.Name(), j.ID, j.Reason)
		}
	}
	return reason
}

// toSearch returns a search as users see it. Its error is a gRPC status.
func (l *leader) toSearch(h *cluster.Search) (*pb.Search, error) {
	m := &pb.Search{Id: h.ID, Name: h.Name, State: toState(h.Phase), Reason: l.searchReason(h), Owner: h.Owner, Request: &pb.SubmitSearchRequest{},
		SubmittedAt: toTime(h.SubmittedAt), EndedAt: toTime(h.EndedAt), Metric: h.Metric, Split: h.Split, Maximize: h.Maximize, Planned: int32(h.Planned)}
	report, err := reportOf(h)
	if err := cmp.Or(err, proto.Unmarshal(h.Request, m.Request)); err != nil {
		return nil, l.c.toStatus(err)
	}
	m.Request.Job.Overrides = pathscope.RedactAll(m.Request.Job.Overrides)
	for _, t := range report.All() {
		if m.Trials = append(m.Trials, objectiveOf(h).Proto(t)); t.Done && t.Number >= 0 {
			m.Done++
		}
	}
	if best := report.Best(); best != nil {
		m.Best = objectiveOf(h).Proto(*best)
	}
	return m, nil
}

// modelJob returns the job with this id or, for the id of a search, that of its winner.
func (c *Coordinator) modelJob(id string) (*cluster.Job, error) {
	h, err := c.fsm.search(id)
	if err != nil {
		return c.fsm.job(id)
	}
	if !h.Phase.Ended() {
		return nil, fmt.Errorf("%w: search %s has no winner before it ends; `lockstep searches %[2]s` names the jobs of its trials", cluster.ErrPhase, id)
	}
	if h.Best == "" {
		return nil, fmt.Errorf("%w: no trial of search %s has delivered a model", cluster.ErrPhase, id)
	}
	j, err := c.fsm.job(h.Best)
	if err != nil {
		return nil, fmt.Errorf("the winner of search %s was deleted: %w; `lockstep tune --attach %[1]s` writes the job file that trains it again", id, err)
	}
	return j, nil
}
