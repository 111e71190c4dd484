package cluster

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"
)

// A submission is a job whose data have not been checked yet. It already has the id of the future job, and counts
// against its owner's limits.
//
//	        PutSubmission              PutSubmission              Submit
//	(none) --------------> Uploading <---------------> Preparing --------> (a queued job)
//	                           '---------- EndSubmission ---'---> Failed, Cancelled, or (none)
//
// A submission is identified by its owner and its request id. Its id is never given to another submission or job.

// submissionsVersion is the version of the Raft log format that introduced [Submission] and Call.Input.
const submissionsVersion = 7

// These phases occur only in a [Submission]. During Uploading the client sends the job's files. During Preparing the
// leader checks and encodes the data.
const (
	Uploading Phase = "uploading"
	Preparing Phase = "preparing"
)

// maxEndedSubmissions bounds the failed and cancelled submissions that are kept.
const maxEndedSubmissions = 100

// Submission is a job whose files are still being uploaded or prepared, or that ended before it was queued. A
// Submission in the state is never modified; Apply replaces it with a copy.
type Submission struct {
	ID        string `json:"id,omitempty"`
	Number    uint64 `json:"number,omitempty"`
	Name      string `json:"name"`
	Owner     string `json:"owner,omitempty"`
	Role      string `json:"role,omitempty"` // the owner's role, which determines the files that the job may read
	RequestID string `json:"request_id"`
	AttachKey string `json:"attach_key,omitempty"`
	// Digest is a hash of the request's content. Input is a hash of the request together with all of its data, by which
	// a repeated request finds its job. Input is empty if the data cannot be identified without reading them, or if the
	// request has no attach key. It is copied to Call.Input when the job is queued.
	Digest string `json:"digest,omitempty"`
	Input  string `json:"input,omitempty"`

	// Settings, Data, Priority and MinWorkers have the same meaning as in [Submit].
	Settings   []string `json:"settings,omitempty"`
	Data       string   `json:"data,omitempty"`
	Priority   int      `json:"priority,omitempty"`
	MinWorkers int      `json:"min_workers,omitempty"`

	// CheckOnly means that the request is only validated, and will not become a job. Such a submission has no number,
	// and user limits do not apply to it.
	CheckOnly bool `json:"check_only,omitempty"`
	// MayAttach means that the request may turn out to be a duplicate of an existing job. The client then takes that
	// job over, and no new job is queued. User limits are therefore checked only once a new job is queued.
	MayAttach bool `json:"may_attach,omitempty"`
	// Detached means that the submission continues without its client once all files have arrived.
	Detached bool `json:"detached,omitempty"`

	// Upload is the id of the list of files to upload. The coordinators reserve disk space for these files.
	Upload string `json:"upload,omitempty"`
	// Request holds what a leader needs to prepare the job if the client has disconnected (see Detached). A large
	// request is kept in the blob stores instead, and StoredRequest refers to it.
	Request       []byte `json:"request,omitempty"`
	StoredRequest Blob   `json:"stored_request,omitzero"`

	Phase       Phase     `json:"phase"`
	Error       string    `json:"error,omitempty"`
	SubmittedAt time.Time `json:"submitted_at,omitzero"`
	Since       time.Time `json:"since,omitzero"` // when the submission entered its current phase
}

// Submissions returns all submissions, oldest first. The caller must not change them.
func (s *State) Submissions() []*Submission { return s.submissions }

// submission returns the record of the not yet queued job that has the given owner and request id, or nil.
func (s *State) submission(owner, requestID string) *Submission {
	return s.findSubmission(func(u *Submission) bool { return u.Owner == owner && u.RequestID == requestID })
}

func (s *State) findSubmission(is func(*Submission) bool) *Submission {
	if i := slices.IndexFunc(s.submissions, is); i >= 0 {
		return s.submissions[i]
	}
	return nil
}

// replaceSubmission replaces one submission with another in the state's list. If the first argument is nil, it only
// adds. If the second is nil, it only removes.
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
		all = nil // Use nil for an empty list, so that the state equals its copy restored from a snapshot.
	}
	s.submissions = all
}

// takeNumber returns the sequence number for a new job. Normally the job keeps the number that it was given when its
// upload began. If the cluster has gone back to an older state since then, that number may no longer be unique, and the
// job gets a new one.
func (s *State) takeNumber(from *Submission) uint64 {
	if from != nil && from.Number > s.recovery.Skipped && !s.numberTaken(from.Number) {
		return from.Number
	}
	s.last++
	return s.last
}

// hasQueued reports whether a job was already queued under the given request id.
func (s *State) hasQueued(requestID string) bool {
	return requestID != "" && slices.ContainsFunc(s.recent, func(j *Job) bool { return j.RequestID == requestID })
}

// counts reports whether the submission counts against its owner's limit on unfinished jobs.
func (u *Submission) counts() bool { return !u.Phase.Ended() && !u.CheckOnly && !u.MayAttach }

// submissionError wraps one of this package's sentinel errors, but replaces its text. The usual text, such as "no such
// job", would be misleading for a submission.
type submissionError struct {
	text string
	kind error
}

func (e submissionError) Error() string { return e.text }

func (e submissionError) Unwrap() error { return e.kind }

// notQueued returns an error of the given kind that explains why the submission has not become a job.
func (u *Submission) notQueued(kind error) error {
	switch u.Phase {
	case Cancelled:
		return submissionError{fmt.Sprintf("%s was cancelled before it was queued; submit it again to run it", u.ID), kind}
	case Failed:
		return submissionError{fmt.Sprintf("%s failed before it was queued; `lockstep jobs %[1]s` shows the reason", u.ID), kind}
	}
	return submissionError{fmt.Sprintf("%s is still %s, and is not queued yet; wait for it with `lockstep watch %[1]s`", u.ID, u.Phase), kind}
}

// dateFrom sets a new job's SubmittedAt to the time at which its submission began, before its data were uploaded and
// prepared. It also adds those two phases to the job's event log, unless they took less than a second. The first
// event begins with the given words, such as "submitted by ada".
func (j *Job) dateFrom(u *Submission, c Command, submitted string) {
	j.SubmittedAt, j.QueuedAt = u.SubmittedAt, c.At
	if c.At.Sub(u.SubmittedAt) < time.Second {
		return
	}

	if u.Since.After(u.SubmittedAt) {
		j.log(u.SubmittedAt, c.Node, "%s, and uploading", submitted)
		j.log(u.Since, c.Node, "preparing")
	} else {
		j.log(u.SubmittedAt, c.Node, "%s, and preparing", submitted)
	}
}

// queuedAt returns when the job entered the queue and began to wait for workers.
func (j *Job) queuedAt() time.Time { return latest(j.SubmittedAt, j.QueuedAt) }

// PutSubmission adds a submission, or replaces one that is uploading or has failed. Apply returns the submission's id,
// or "" if the request has already queued a job.
type PutSubmission struct {
	Submission Submission `json:"submission"`
	// FilesLost means that the uploaded files were lost. It allows the operation to replace a submission that is
	// already preparing.
	FilesLost bool `json:"files_lost,omitempty"`
}

func (*PutSubmission) kind() string { return "put_submission" }

func (*PutSubmission) logVersion() uint32 { return submissionsVersion }

// TextFields returns the submission's request, which is its only field that may be moved to the blob stores because of
// its size.
func (o *PutSubmission) TextFields() []TextField {
	return []TextField{{&o.Submission.Request, &o.Submission.StoredRequest}}
}

func (o *PutSubmission) apply(s *State, c Command) (string, error) {
	u := o.Submission
	if u.Name == "" || u.RequestID == "" || u.Phase != Uploading && u.Phase != Preparing {
		return "", fmt.Errorf("%w: cannot record a job submission without a name, a request id and a valid state "+
			"(name %.100q, request id %.100q, state %.100q)",
			ErrInvalid, u.Name, u.RequestID, u.Phase)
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
		return "", fmt.Errorf("%w: request id %.100q was already used for job %s, which has a different job file or data; "+
			"use a new request id, or an empty one", ErrInvalid, u.RequestID, old.ID)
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

// add assigns an id to a new submission and adds it to the state, if its owner's limits allow that. The argument old is
// an earlier submission that it replaces, or nil.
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

// EndSubmission ends a submission that will not become a job. Apply returns the submission's id. It is not an error if
// the submission does not exist.
type EndSubmission struct {
	Owner     string `json:"owner,omitempty"`
	RequestID string `json:"request_id"`
	// From is the phase in which the leader last saw the submission. If the phase has changed since, the operation has
	// no effect.
	From Phase `json:"from"`
	// To is the final phase, Failed or Cancelled, and Error explains it. If To is empty, the submission is removed
	// entirely.
	To    Phase  `json:"to,omitempty"`
	Error string `json:"error,omitempty"`
}

func (*EndSubmission) kind() string { return "end_submission" }

func (*EndSubmission) logVersion() uint32 { return submissionsVersion }

func (o *EndSubmission) apply(s *State, c Command) (string, error) {
	old := s.submission(o.Owner, o.RequestID)
	switch {
	case o.To != "" && o.To != Failed && o.To != Cancelled:
		return "", fmt.Errorf("%w: %.100q is not a valid final state for a submission", ErrInvalid, o.To)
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

// complete queues the job for a pending submission, and removes the submission from the state. If the job is rejected,
// the submission stays.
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
