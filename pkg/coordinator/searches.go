package coordinator

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/hpsearch"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// searches implements the Searches service. Its handlers run only on the leader.
type searches struct {
	pb.UnimplementedSearchesServer
	c    *Coordinator
	jobs *jobs
}

// Submit starts a hyperparameter search, after validating the job file, its data and its search section.
func (s *searches) Submit(ctx context.Context, r *pb.SubmitSearchRequest) (*pb.SubmitSearchResponse, error) {
	if r.Job == nil {
		return nil, status.Error(codes.InvalidArgument, "the request for a hyperparameter search contains no job")
	}
	if r.Parallel < 0 {
		return nil, status.Errorf(codes.InvalidArgument, "parallel, the number of trials that a search runs at once, is %d, but it must not be negative", r.Parallel)
	}
	l, err := s.jobs.leader()
	if err != nil {
		return nil, err
	}

	ctx, leave := l.submissions.Attend(ctx, r.Job.RequestId)
	defer leave()
	ctx, release := s.c.files.HoldShards(ctx)
	defer release()
	// Validate the job with its default settings first. The trials are variations of this baseline.
	var baseline *intake.Checked
	err = l.submissions.CheckListed(ctx, r.Job, func(ctx context.Context) (err error) {
		baseline, err = s.c.checker.Check(ctx, r.Job)
		if err == nil {
			r.Job = cmp.Or(baseline.WithModels, r.Job) // All trials must use the same commits, even if the hub fails.
			r.Job, baseline, err = s.withValidation(ctx, r.Job, baseline)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := s.c.fsm.Clone().AllowsPriority(auth.UserOf(ctx).Name, baseline.Priority); err != nil {
		return nil, s.c.toStatus(err)
	}
	op, warnings, err := hpsearch.Start(ctx, s.c.intake, r, &baseline.Submit)
	if err != nil {
		return nil, jobcheck.Refusal(err)
	}
	op.Owner, op.Role = auth.UserOf(ctx).Name, auth.UserOf(ctx).Role.String()
	answer := &pb.SubmitSearchResponse{Warnings: append(warnings, baseline.StartWarnings...)}
	if r.Job.ValidateOnly {
		return answer, nil
	}
	if err := s.c.files.EnsureRoom(&baseline.Submit); err != nil {
		return nil, s.c.toStatus(err)
	}
	for _, root := range op.Uploads {
		// Verify the uploaded files now. Later trials may read them after the client has disconnected, when nobody can
		// upload them again. Then fetch any damaged file from another coordinator, whoever has found and dropped it.
		s.c.files.Blobs.VerifyList(ctx, root)
		if s.c.files.Fetch(ctx, root, s.c.files.CopyTimeout) != nil {
			return nil, jobcheck.Refusal(filestore.ErrDamaged)
		}
		if err := s.c.files.ReplicateUpload(ctx, root); err != nil {
			return nil, err
		}
	}
	answer.SearchId, err = s.c.files.Propose(ctx, op)
	answer.Reference = s.c.fsm.Reference(answer.SearchId)
	return answer, s.c.toStatus(err)
}

// List returns all searches, oldest first, without their requests and trials.
func (s *searches) List(context.Context, *pb.ListSearchesRequest) (*pb.ListSearchesResponse, error) {
	l, err := s.jobs.leader()
	if err != nil {
		return nil, err
	}
	answer := &pb.ListSearchesResponse{}
	for _, h := range s.c.fsm.Searches() {
		m, err := l.toSearch(h)
		if err != nil {
			return nil, err
		}
		m.Request, m.Trials = nil, nil
		if m.Best != nil {
			m.Best.Results = nil
		}
		answer.Searches = append(answer.Searches, m)
	}
	return answer, nil
}

// Get returns one search.
func (s *searches) Get(ctx context.Context, r *pb.GetSearchRequest) (*pb.GetSearchResponse, error) {
	m, err := s.get(ctx, r.SearchId)
	return &pb.GetSearchResponse{Search: m}, err
}

func (s *searches) get(ctx context.Context, id string) (*pb.Search, error) {
	l, err := s.jobs.leader()
	if err != nil {
		return nil, err
	}
	h, err := s.c.fsm.Search(id)
	if err != nil {
		return nil, s.c.toStatus(err)
	}
	return l.toWholeSearch(ctx, h)
}

// Watch streams the state of a search whenever it changes, until the search has ended.
func (s *searches) Watch(r *pb.WatchSearchRequest, stream pb.Searches_WatchServer) error {
	l, err := s.jobs.leader()
	if err != nil {
		return err
	}
	var sent *cluster.Search
	var reason string
	for {
		changed := s.c.fsm.Changed()
		h, err := s.c.fsm.Search(r.SearchId)
		if err != nil {
			return s.c.toStatus(err)
		}
		if h != sent || l.searches.Reason(h) != reason {
			m, err := l.toWholeSearch(stream.Context(), h)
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
	if _, err := s.get(ctx, r.SearchId); err != nil {
		return nil, err
	}
	if err := s.jobs.checkOwner(ctx, r.SearchId); err != nil {
		return nil, err
	}
	if _, err := s.c.propose(&cluster.Cancel{Job: r.SearchId, Reason: auth.CancelledBy(ctx)}); err != nil {
		return nil, s.c.toStatus(err)
	}
	s.jobs.wake()
	m, err := s.get(ctx, r.SearchId)
	return &pb.CancelSearchResponse{Search: m}, err
}

// toWholeSearch converts a hyperparameter search to the message that users receive. Unlike toSearch, it also loads the
// original request from the file store. If the request cannot be read, it is left empty and the error is noted, so that
// users still see the search's results.
func (l *leader) toWholeSearch(ctx context.Context, h *cluster.Search) (*pb.Search, error) {
	ctx, cancel := context.WithTimeout(ctx, textTimeout)
	defer cancel()
	whole := *h
	request, err := l.c.files.Text(ctx, h.Request, h.Texts.Request)
	whole.Request = request
	if err != nil && h.Error == "" {
		whole.Error = err.Error()
	}
	return l.toSearch(&whole)
}

// toSearch converts a search to the message that users receive. The message omits a request that is large enough to be
// kept in the file store. The error is a gRPC status.
func (l *leader) toSearch(h *cluster.Search) (*pb.Search, error) {
	m := &pb.Search{Id: h.ID, Reference: cluster.Reference(h.ID, h.SubmittedAt), Name: h.Name, State: convert.ToState(h.Phase), Reason: l.searches.Reason(h), Owner: h.Owner,
		SubmittedAt: convert.ToTime(h.SubmittedAt), EndedAt: convert.ToTime(h.EndedAt), Metric: h.Metric, Split: h.Split, Maximize: h.Maximize, Planned: int32(h.Planned)}
	if l.readOnly && !h.Phase.Ended() {
		m.Reason = l.c.forward.leaderless()
	}
	return m, l.c.toStatus(hpsearch.Describe(m, h))
}

func (c *Coordinator) searchState() hpsearch.State {
	return hpsearch.State{Job: c.fsm.Job, Search: c.fsm.Search, Searches: c.fsm.Searches}
}

func newSearchDriver(l *leader) *hpsearch.Driver {
	c, t := l.c, trialJobs{l}
	return &hpsearch.Driver{State: c.searchState(), Propose: t.propose, NotLeading: replica.ErrNotLeading, Jobs: t, Intake: c.intake, Log: l.log,
		Changed: c.fsm.Changed, Await: l.awaitChange, Notify: c.fsm.Notify, Workers: l.sessions.CountAlive, Settled: l.since.Add(c.conf.WorkerTTL),
		HoldShards: c.files.HoldShards, ToJob: func(j *cluster.Job) *pb.Job { return convert.ToJob(j, nil) }}
}

// trialJobs lets a hyperparameter search manage the jobs of its trials through the leader. It implements hpsearch.Jobs.
type trialJobs struct{ *leader }

func (l trialJobs) Load(ctx context.Context, h *cluster.Search) (*cluster.Search, error) {
	return l.c.files.LoadSearch(ctx, h)
}

func (l trialJobs) Fetch(ctx context.Context, h *cluster.Search, timeout time.Duration) error {
	for _, root := range h.Uploads {
		if err := l.c.files.FetchToPrepare(ctx, root, timeout); err != nil {
			return err
		}
	}
	return nil
}

func (l trialJobs) Check(ctx context.Context, h *cluster.Search, r *pb.SubmitRequest) (*cluster.Submit, error) {
	if err := l.Fetch(ctx, h, l.c.files.CopyTimeout); err != nil {
		return nil, err
	}
	checked, err := l.c.checker.Check(auth.NewContext(ctx, auth.Caller{Role: secure.ParseRole(h.Role), Name: h.Owner}), r)
	if err != nil {
		return nil, err
	}
	return &checked.Submit, nil
}

func (l trialJobs) Queue(ctx context.Context, op cluster.Submit) (job string, err error) {
	if err := l.c.siblings().Adopt(ctx, &op, false); err != nil {
		return "", err
	}
	if err := l.c.files.EnsureRoom(&op); err != nil {
		return "", err
	}
	release, err := l.c.files.StoreShards(ctx, &op)
	if err != nil {
		return "", err
	}
	defer release()
	defer l.wake()
	return l.c.files.Propose(ctx, &op)
}

func (l trialJobs) propose(op cluster.Op) (string, error) {
	defer l.wake()
	return l.c.propose(op)
}

// withValidation gives the baseline job of a search a validation set if it has none, so that the trials are not ranked
// on the test set. It returns the request with the overrides that this needs, and the result of checking it.
func (s *searches) withValidation(ctx context.Context, r *pb.SubmitRequest, given *intake.Checked) (*pb.SubmitRequest, *intake.Checked, error) {
	for _, overrides := range given.Validations {
		validated := proto.CloneOf(r)
		validated.Overrides = append(validated.Overrides, overrides...)
		checked, err := s.c.checker.Check(ctx, validated)
		// Try the next way only if the data do not allow this one. Missing files have the same code, but the client must
		// hear of those, so that it uploads them again.
		if status.Code(err) != codes.InvalidArgument || jobcheck.NeedsUpload(err) {
			return validated, checked, err
		}
	}
	return r, given, nil
}
