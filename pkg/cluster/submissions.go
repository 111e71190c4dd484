package cluster

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"
)

// A submission is a job whose data are not checked yet. It has the job's id, and counts against its owner's limits.
//
//	        PutSubmission              PutSubmission              Submit
//	(none) --------------> Uploading <---------------> Preparing --------> (a queued job)
//	                           '---------- EndSubmission ---'---> Failed, Cancelled, or (none)
//
// Its owner and its request id identify it. No other submission or job ever gets its id.

// submissionsVersion is the log version that has submissions and Call.Input.
const submissionsVersion = 7

// The phases that only a [Submission] has: its files are being sent, and the leader checks and encodes its data.
const (
	Uploading Phase = "uploading"
	Preparing Phase = "preparing"
)

// maxEndedSubmissions bounds the failed and cancelled submissions that are kept.
const maxEndedSubmissions = 100

// Submission is a job whose files are being uploaded or prepared, or that has ended before it was queued.
// It is never changed, only replaced.
type Submission struct {
	ID        string `json:"id,omitempty"`
	Number    uint64 `json:"number,omitempty"`
	Name      string `json:"name"`
	Owner     string `json:"owner,omitempty"`
	Role      string `json:"role,omitempty"` // of the owner, which decides the files that the job may read
	RequestID string `json:"request_id"`
	AttachKey string `json:"attach_key,omitempty"`
	// Digest identifies the content of the request. If that includes all its data, it is also Input, the Call.Input of the job.
	Digest string `json:"digest,omitempty"`
	Input  string `json:"input,omitempty"`

	// Settings, Data, Priority and MinWorkers are as in Submit.
	Settings   []string `json:"settings,omitempty"`
	Data       string   `json:"data,omitempty"`
	Priority   int      `json:"priority,omitempty"`
	MinWorkers int      `json:"min_workers,omitempty"`

	// CheckOnly means that it becomes no job. It then has no number, and no limits apply.
	CheckOnly bool `json:"check_only,omitempty"`
	// MayAttach means that it may turn out to repeat the call of a job, so the limits apply only when it is queued.
	MayAttach bool `json:"may_attach,omitempty"`
	// Detached means that it goes on without its client once its files have arrived.
	Detached bool `json:"detached,omitempty"`

	// Upload is the id of the list of its files, for which the coordinators keep room.
	Upload string `json:"upload,omitempty"`
	// Request is what a leader needs to prepare one that is Detached. If that is large, it is in the blob stores as StoredRequest.
	Request       []byte `json:"request,omitempty"`
	StoredRequest Blob   `json:"stored_request,omitzero"`

	Phase       Phase     `json:"phase"`
	Error       string    `json:"error,omitempty"`
	SubmittedAt time.Time `json:"submitted_at,omitzero"`
	Since       time.Time `json:"since,omitzero"` // when it entered its phase
}

// Submissions returns all submissions, oldest first. The caller must not change them.
func (s *State) Submissions() []*Submission { return s.submissions }

// submission returns the submission of a request, or nil.
func (s *State) submission(owner, requestID string) *Submission {
	return s.findSubmission(func(u *Submission) bool { return u.Owner == owner && u.RequestID == requestID })
}

func (s *State) findSubmission(is func(*Submission) bool) *Submission {
	if i := slices.IndexFunc(s.submissions, is); i >= 0 {
		return s.submissions[i]
	}
	return nil
}

// replaceSubmission replaces old by u. Either may be nil.
func (s *State) replaceSubmission(old, u *Submission) {
	all := slices.Clone(s.submissions)
	switch i := slices.Index(all, old); {
	case i >= 0 && u != nil:
		all[i] = u
	case i >= 0:
		all = slices.Delete(all, i, i+1)
	case u != nil:
		all = append(all, u)
	}
	if len(all) == 0 {
		all = nil // as after Restore
	}
	s.submissions = all
}

// takeNumber returns the number of a new job, which is that of its submission unless the cluster has gone back in time since.
func (s *State) takeNumber(from *Submission) uint64 {
	if from != nil && from.Number > s.recovery.Skipped && !s.numberTaken(from.Number) {
		return from.Number
	}
	s.last++
	return s.last
}

// hasQueued reports whether a request has a job.
func (s *State) hasQueued(requestID string) bool {
	return requestID != "" && slices.ContainsFunc(s.recent, func(j *Job) bool { return j.RequestID == requestID })
}

// counts reports whether the submission takes one of the jobs that its owner may have.
func (u *Submission) counts() bool { return !u.Phase.Ended() && !u.CheckOnly && !u.MayAttach }

// submissionError is one of the errors of this package, without their text, which would be wrong for a submission.
type submissionError struct {
	text string
	kind error
}

func (e submissionError) Error() string { return e.text }

func (e submissionError) Unwrap() error { return e.kind }

// notQueued returns an error that says why the submission is not a job.
func (u *Submission) notQueued(kind error) error {
	switch u.Phase {
	case Cancelled:
		return submissionError{fmt.Sprintf("%s was cancelled before it was queued; only a new submission runs it", u.ID), kind}
	case Failed:
		return submissionError{fmt.Sprintf("%s failed before it was queued; `lockstep jobs %[1]s` says why", u.ID), kind}
	}
	return submissionError{fmt.Sprintf("%s is still %s; `lockstep watch %[1]s` waits for it", u.ID, u.Phase), kind}
}

// dateFrom gives a new job the time of its submission, and logs the phases before the queue, unless they took less than a second.
func (j *Job) dateFrom(u *Submission, c Command) {
	j.SubmittedAt, j.QueuedAt = u.SubmittedAt, c.At
	if c.At.Sub(u.SubmittedAt) < time.Second {
		return
	}

	if u.Since.After(u.SubmittedAt) {
		j.log(u.SubmittedAt, c.Node, "submitted, and uploading")
		j.log(u.Since, c.Node, "preparing")
	} else {
		j.log(u.SubmittedAt, c.Node, "submitted, and preparing")
	}
}

// queuedAt returns since when a job can have waited for workers.
func (j *Job) queuedAt() time.Time { return latest(j.SubmittedAt, j.QueuedAt) }

// PutSubmission adds a submission, or replaces one that is uploading or has failed.
// Apply returns its id, or nothing if its request has a job already.
type PutSubmission struct {
	Submission Submission `json:"submission"`
	// FilesLost lets it also replace one that is preparing.
	FilesLost bool `json:"files_lost,omitempty"`
}

func (*PutSubmission) kind() string { return "put_submission" }

func (*PutSubmission) logVersion() uint32 { return submissionsVersion }

// TextFields returns the field that may be in the blob stores.
func (o *PutSubmission) TextFields() []TextField {
	return []TextField{{&o.Submission.Request, &o.Submission.StoredRequest}}
}

func (o *PutSubmission) apply(s *State, c Command) (string, error) {
	u := o.Submission
	if u.Name == "" || u.RequestID == "" || u.Phase != Uploading && u.Phase != Preparing {
		return "", fmt.Errorf("%w: a submission needs a name, a request id and a phase", ErrInvalid)
	}

	old := s.submission(u.Owner, u.RequestID)
	switch {
	case s.hasQueued(u.RequestID):
		return "", nil
	case old == nil || old.Phase == Failed || old.CheckOnly != u.CheckOnly:
		return u.add(s, c, old)
	case old.Phase == Cancelled:
		return "", old.notQueued(ErrPhase)
	case old.Phase == Preparing && u.Phase == Preparing && u.Digest != old.Digest:
		return "", fmt.Errorf("%w: request id %.100q already submitted %s, whose job file or data differ: use a new request id, or an empty one", ErrInvalid, u.RequestID, old.ID)
	case old.Phase == Preparing && !o.FilesLost:
		return old.ID, nil
	}

	u.ID, u.Number, u.SubmittedAt = old.ID, old.Number, old.SubmittedAt
	u.MayAttach, u.Upload = old.MayAttach, cmp.Or(u.Upload, old.Upload)
	u.Since = old.Since
	if u.Phase != old.Phase {
		u.Since = c.At
	}
	s.replaceSubmission(old, &u)
	return u.ID, nil
}

// add gives a new submission its id, if its owner may have it. It replaces old, unless that is nil.
func (u *Submission) add(s *State, c Command, old *Submission) (string, error) {
	if u.counts() {
		if err := cmp.Or(s.admits(u.Owner, u.MinWorkers), s.AllowsPriority(u.Owner, u.Priority)); err != nil {
			return "", err
		}
	}

	if u.CheckOnly {
		sum := sha256.Sum256(fmt.Append(nil, u.Owner, " ", u.RequestID))
		u.ID = fmt.Sprintf("%s-check-%x", u.Name, sum[:4])
	} else {
		u.Number = s.takeNumber(nil)
		u.ID = fmt.Sprintf("%s-%d", u.Name, u.Number)
	}

	u.SubmittedAt, u.Since = c.At, c.At
	s.replaceSubmission(old, nil)
	s.replaceSubmission(nil, u)
	return u.ID, nil
}

// EndSubmission ends a submission without a job. It is no error if there is none. Apply returns its id.
type EndSubmission struct {
	Owner     string `json:"owner,omitempty"`
	RequestID string `json:"request_id"`
	// From is the phase in which the proposer saw it. In another phase it stays as it is.
	From Phase `json:"from"`
	// To is Failed or Cancelled, with an Error, or empty to leave no trace.
	To    Phase  `json:"to,omitempty"`
	Error string `json:"error,omitempty"`
}

func (*EndSubmission) kind() string { return "end_submission" }

func (*EndSubmission) logVersion() uint32 { return submissionsVersion }

func (o *EndSubmission) apply(s *State, c Command) (string, error) {
	old := s.submission(o.Owner, o.RequestID)
	switch {
	case o.To != "" && o.To != Failed && o.To != Cancelled:
		return "", fmt.Errorf("%w: a submission cannot end as %.100q", ErrInvalid, o.To)
	case old == nil || old.Phase != o.From:
		return "", nil
	case o.To == "":
		s.replaceSubmission(old, nil)
		return old.ID, nil
	}

	u := *old
	u.Phase, u.Error, u.Since = o.To, o.Error, c.At
	u.Request, u.StoredRequest = nil, Blob{}
	s.replaceSubmission(old, &u)

	ended := slices.DeleteFunc(slices.Clone(s.submissions), func(other *Submission) bool { return !other.Phase.Ended() || other == &u })
	if len(ended) >= maxEndedSubmissions {
		s.replaceSubmission(ended[0], nil)
	}
	return u.ID, nil
}

// complete applies o in place of its submission.
func (o *Submit) complete(s *State, c Command, u *Submission) (string, error) {
	if u.Phase == Cancelled {
		return "", u.notQueued(ErrPhase)
	}

	before := s.submissions
	s.replaceSubmission(u, nil)
	c.submission = u
	id, err := o.apply(s, c)
	if err != nil {
		s.submissions = before
	}
	return id, err
}
