package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// This file holds the operations that users request.

// Submit queues a job that has passed validation.
//
// If a job with the same request id exists, nothing is queued and Apply returns the id of that job. If that job has a
// different owner, job file or data, Apply returns ErrInvalid.
type Submit struct {
	RequestID string `json:"request_id,omitempty"`
	// AttachKey, if it is not empty, lets a later request with the same owner and the same key take the job over
	// instead of queueing a new one.
	AttachKey string `json:"attach_key,omitzero" log:"5"`
	// Call describes the client program that submits the job. The client's lease (its fencing token) is not set here,
	// but is assigned when the operation is applied.
	Call Call `json:"call,omitzero" log:"6"`
	// Resumes, if it is not nil, refers to a cancelled job with the same job file and data. That job is resumed instead
	// of queueing a new one.
	Resumes *Resume `json:"resumes,omitzero" log:"5"`
	// Adopts, if it is not nil, makes the job continue a job of another cluster.
	Adopts *Adoption `json:"adopts,omitzero" log:"8"`
	// Follows is set if the job continues the training of an earlier job. Only its fields Job, Epochs and Steps are
	// used.
	Follows Follows `json:"follows,omitzero" log:"7"`
	// Owner is the user who submits the job; empty if unknown.
	Owner string `json:"owner,omitempty"`
	// Token is a short random string that makes the job's key unique across clusters. The cluster also remembers the
	// Token of its first job, and includes it in the keys of all later jobs.
	Token    string `json:"token,omitempty"`
	Name     string `json:"name"`
	Priority int    `json:"priority"`
	Spec     []byte `json:"spec"`
	// Data identifies the version of the named dataset that the job uses, such as "clothes@2". It is empty for other
	// data.
	Data          string `json:"data,omitempty"`
	DataRoot      string `json:"data_root"`
	TrainManifest []byte `json:"train_manifest"`
	TestManifest  []byte `json:"test_manifest,omitempty"`
	// ValidationManifest is empty if the job has no validation data.
	ValidationManifest []byte `json:"validation_manifest,omitempty"`
	// Shards identifies the file in the blob store that lists the job's data shards. It is empty if the shards are not
	// in the blob store.
	Shards string `json:"shards,omitempty"`
	// Rules is the version of the parsing rules with which the job's data files were read. It is 0 if the data format
	// has no versioned rules, and in jobs from before release 0.5.
	Rules int `json:"rules,omitempty"`
	// Baseline holds the metrics of a trivial predictor, for comparison with the model. For time series, the field
	// Naive is set instead.
	Baseline map[string]float64 `json:"baseline,omitempty"`
	// Naive holds the metrics of the naive forecast if the data is a time series.
	Naive map[string]float64 `json:"naive,omitempty"`

	// Labels is the comma-separated list of labels that the job's workers must have.
	Labels string `json:"labels,omitempty"`
	// MinEdition is the edition (the version of the numerics) that the job's workers must support. If it is 0, the job
	// uses the default in View.Edition.
	MinEdition uint32 `json:"min_edition,omitzero" log:"5"`

	Lanes      int `json:"lanes"`
	MinWorkers int `json:"min_workers"`
	MaxWorkers int `json:"max_workers"`
	// PreferWorkers is the number of workers that the job takes if they are free, even if fewer would be faster.
	PreferWorkers int   `json:"prefer_workers,omitempty"`
	Epochs        int   `json:"epochs"`
	StepsPerEpoch int64 `json:"steps_per_epoch"`
	Records       int64 `json:"records"`
	Parameters    int64 `json:"parameters"`
	// ModelBytes is the disk space that the model, including its frozen base weights, will take in a blob store. It is
	// 0 if it is unknown.
	ModelBytes int64 `json:"model_bytes,omitempty"`
	// Base describes the frozen weights that the model may share with other jobs. It is set only if most parameters are
	// frozen and are loaded from files.
	Base Base `json:"base,omitzero"`
	// Settings lists the overrides that were applied to the job file, each in the form "path=value".
	Settings []string `json:"settings,omitempty"`
	// Supervised means that the job pauses after each epoch until its client lets it continue.
	Supervised bool `json:"supervised,omitempty"`
	// Callbacks specifies the steps after which a supervised job also pauses for its client.
	Callbacks Callbacks `json:"callbacks,omitzero" log:"6"`
	// WithOptimizer means that the client has asked for the optimizer's final state.
	WithOptimizer bool `json:"with_optimizer,omitzero" log:"5"`
	// Fed means that the client sends the batches during training.
	Fed bool `json:"fed,omitzero" log:"5"`
	// VerifyAll means that a second worker recomputes every lane (slice of the batch), to detect faulty hardware.
	VerifyAll bool `json:"verify_all,omitempty"`
	// Memory is the approximate number of bytes that each worker needs if the job runs on MaxWorkers workers.
	Memory float64 `json:"memory,omitempty"`
	// MemoryAdvice is advice for the user on how to reduce the job's memory use.
	MemoryAdvice string `json:"memory_advice,omitempty"`
	// Cost describes the job's computation, communication and memory use. It is zero for jobs of earlier releases,
	// which take as many workers as they are allowed.
	Cost cost.Job `json:"cost,omitzero"`
	// Verifies means that in some steps each worker recomputes its neighbor's part of the batch, and needs extra memory
	// for that.
	Verifies bool `json:"verifies,omitempty"`
	// About describes the network and the data, as JSON.
	About []byte `json:"about,omitempty"`
	// Texts refers to the blobs that hold Spec, About or the manifests, if those are too large to keep in the
	// replicated state.
	Texts Texts `json:"texts,omitzero"`
	// Recommender means that the model will contain records of the training data; see [Job.HoldsRecords].
	Recommender bool `json:"recommender,omitempty"`
	// Notes holds findings from validating the job. They are added to the job's event log.
	Notes []string `json:"notes,omitempty"`
	// Search and Trial identify the trial of a hyperparameter search that the job trains, if any. If that trial already
	// has a job, nothing is queued and Apply returns the id of that job.
	Search string `json:"search,omitempty"`
	Trial  int    `json:"trial,omitempty"`
}

func (*Submit) kind() string { return "submit" }

func (o *Submit) check() error {
	switch {
	case o.Name == "":
		return fmt.Errorf("%w: the job has no name", ErrInvalid)
	case o.MinWorkers < 1 || o.MaxWorkers < o.MinWorkers || o.Lanes < o.MinWorkers:
		return fmt.Errorf("%w: %d to %d workers with %d lanes, must be 1 <= min <= max and min <= lanes",
			ErrInvalid, o.MinWorkers, o.MaxWorkers, o.Lanes)
	}
	return nil
}

func (o *Submit) apply(s *State, c Command) (string, error) {
	if err := o.check(); err != nil {
		return "", err
	}
	if o.Search != "" {
		return o.submitTrial(s, c)
	}
	if u := s.submission(o.Owner, o.RequestID); u != nil {
		return o.complete(s, c, u)
	}
	for _, j := range s.jobs {
		if o.RequestID != "" && j.RequestID == o.RequestID {
			return o.repeat(j)
		}
	}
	if o.Resumes != nil {
		return o.resumeTwin(s, c)
	}
	return o.queue(s, c)
}

// queue adds a new job to the state, provided that its dataset still exists and its owner's limits allow it.
func (o *Submit) queue(s *State, c Command) (string, error) {
	if err := s.hasData(o.Data); err != nil {
		return "", err
	}
	if err := s.admits(o.Owner, o.MinWorkers); err != nil {
		return "", err
	}
	// Check the owner's priority limit, except for a trial of a hyperparameter search. A trial that exceeds the limit
	// is scheduled at the highest allowed priority instead of being rejected.
	if err := s.AllowsPriority(o.Owner, o.Priority); err != nil && o.Search == "" {
		return "", err
	}
	number := s.takeNumber(c.submission)
	if c.version1 {
		s.retireAsVersion1()
	}
	j := &Job{
		ID: fmt.Sprintf("%s-%d", o.Name, number), Name: o.Name, Number: number,
		Priority: o.Priority, RequestID: o.RequestID, AttachKey: o.AttachKey, Owner: o.Owner, Search: o.Search, Supervised: o.Supervised, Callbacks: o.Callbacks, WithOptimizer: o.WithOptimizer, Fed: o.Fed,
		Spec: o.Spec, Settings: o.Settings, Data: o.Data, DataRoot: o.DataRoot, TrainManifest: o.TrainManifest, TestManifest: o.TestManifest, ValidationManifest: o.ValidationManifest, Naive: o.Naive, Baseline: o.Baseline, About: o.About,
		Lanes: o.Lanes, MinWorkers: o.MinWorkers, MaxWorkers: o.MaxWorkers, PreferWorkers: o.PreferWorkers,
		Epochs: o.Epochs, StepsPerEpoch: o.StepsPerEpoch, Records: o.Records, Parameters: o.Parameters, ModelBytes: o.ModelBytes, Base: o.Base,
		Shards: o.Shards, Rules: o.Rules, Cost: o.Cost, Verifies: o.Verifies, MemoryAdvice: o.MemoryAdvice, OwnLabels: o.Labels, Labels: labels.Union(o.Labels, s.DataLabels(o.Data)),
		MinEdition: o.MinEdition, Texts: o.Texts, Recommender: o.Recommender, Phase: Queued, Reason: "queued", SubmittedAt: c.At, Provenance: Provenance{VerifyAll: o.VerifyAll},
	}
	j.Key, j.Call = j.ID, o.Call.after(0, c)
	if o.Token != "" {
		s.mark = cmp.Or(s.mark, o.Token)
		j.Key += "." + s.mark + o.Token
	}
	event := "submitted"
	if s.Writes(userEventsVersion) && j.Owner != "" {
		event += " by " + j.Owner
	}
	if c.submission != nil {
		j.dateFrom(c.submission, c, event)
	}
	if s.Writes(userEventsVersion) && len(j.Events) > 0 { // dateFrom has already logged the submission.
		event = "queued"
	}
	j.log(c.At, c.Node, "%s: %d records, %d steps per epoch, %d epochs, %d parameters",
		event, j.Records, j.StepsPerEpoch, j.Epochs, j.Parameters)
	for _, note := range o.Notes {
		j.log(c.At, c.Node, "%s", note)
	}
	if o.Follows.Job != "" {
		s.linkSuccessor(j, o.Follows, c)
	}
	if o.Adopts != nil && o.Adopts.Job != nil {
		j = o.adopt(s, c, j)
	}
	s.put(j)
	return j.ID, nil
}

// repeat handles a Submit that is sent again after its request id has already queued a job, j. It returns that job's id
// if both requests have the same content, and an error otherwise.
func (o *Submit) repeat(j *Job) (string, error) {
	if o.Owner == j.Owner && o.sameInput(j) {
		return j.ID, nil
	}
	return "", fmt.Errorf("%w: request id %.100q already queued %s, whose job file, data or owner differ: use a new request id, or an empty one",
		ErrInvalid, o.RequestID, j.ID)
}

// Cancel ends a job, or a hyperparameter search together with its jobs. Cancelling the same job twice is not an error,
// but a job that has succeeded or failed cannot be cancelled.
type Cancel struct {
	Job string `json:"job"`
	// Reason says who or what ended the job or search. If it is empty, a job reads "cancelled by the user".
	Reason string `json:"reason,omitempty"`
	// Lease is the client's fencing token if the job's own client stops the job. It is nil if a user cancels the job
	// with a command.
	Lease *uint64 `json:"lease,omitzero" log:"6"`
}

// searchReasonVersion is the log version from which a cancelled search keeps the Reason.
const searchReasonVersion = 8

func (*Cancel) kind() string { return "cancel" }

func (o *Cancel) apply(s *State, c Command) (string, error) {
	if h := s.searches[o.Job]; h != nil {
		if h.Phase == Cancelled {
			return h.ID, nil
		}
		if !s.Writes(searchReasonVersion) {
			return s.endSearch(c, h.ID, Cancelled, "")
		}
		return s.endSearch(c, h.ID, Cancelled, o.Reason)
	}
	return s.change(o.Job, func(j *Job) error {
		if o.Lease != nil && j.Call.Replaced(*o.Lease) {
			return ErrReplaced
		}
		if j.Phase == Cancelled {
			return nil
		}
		if j.Phase.Ended() {
			return fmt.Errorf("%w: it has already %s", ErrPhase, j.Phase)
		}
		j.end(c, Cancelled, cmp.Or(o.Reason, "cancelled by the user"))
		j.log(c.At, c.Node, "%s", j.cancelEvent(s))
		return nil
	})
}

// Resume queues a cancelled or failed job again, and readmits all workers that were kept out of the job.
//
// Resume also unblocks a queued or waiting job that has enough workers but lacks a checkpoint. It drops the checkpoints
// that no live worker has, so that a lost disk does not block the job forever. Resuming a running job changes nothing.
type Resume struct {
	Job string `json:"job"`
	// Present lists the workers that are alive.
	Present []string `json:"present,omitempty"`
	// Held maps each live worker to the training position that it currently holds for this job. The job's own records
	// are not enough, because a worker may have saved a checkpoint and then come back without its disk. A nil map means
	// that the positions are unknown.
	Held map[string]Cursor `json:"held,omitzero"`
}

// Resume builds the operation that queues a stopped job again, using the view's knowledge of the live workers.
func (v View) Resume(j *Job) *Resume {
	op := &Resume{Job: j.ID, Held: map[string]Cursor{}}
	for _, w := range v.Workers {
		op.Present = append(op.Present, w.ID)
		if at, ok := w.Held[j.Key]; ok {
			op.Held[w.ID] = at
		}
	}
	return op
}

func (*Resume) kind() string { return "resume" }

func (o *Resume) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error { return o.resume(s, j, c) })
}

func (o *Resume) resume(s *State, j *Job, c Command) error {
	switch j.Phase {
	case Succeeded:
		return fmt.Errorf("%w: it has already succeeded", ErrPhase)
	case Running:
		return nil
	case Queued, Waiting:
		j.forget(s, c, o)
		if s.Writes(5) {
			j.dropLostClient(c)
		}
	default:
		if err := s.admits(j.Owner, j.MinWorkers); err != nil {
			return err
		}
		if err := s.hasData(j.Data); err != nil {
			return fmt.Errorf("%w: it was removed; add it again and submit the job anew", err)
		}
		j.enter(Queued, "queued: resumed")
		j.Error, j.EndedAt = "", time.Time{}
		j.dropOptimizer()
		if !j.Fed { // A job that gets its batches from a client needs a client again, so it keeps these settings.
			j.Supervised, j.WithOptimizer = false, false
		}
		j.log(c.At, c.Node, "%s", j.resumeEvent(s))
	}
	j.Attempts, j.Suspended, j.Suspensions, j.Crashes, j.GuestDeaths = 0, nil, nil, nil, nil
	j.Excluded, j.ExcludedFor = nil, Blame{}
	return nil
}

// forget drops the checkpoints that no live worker has and that have no durable copy. It does nothing while the job has
// too few workers anyway, because the workers that are still to come may have the files.
func (j *Job) forget(s *State, c Command, o *Resume) {
	if len(o.Present) < j.MinWorkers {
		return
	}
	var kept []Checkpoint
	for _, k := range j.Checkpoints {
		has := slices.DeleteFunc(slices.Clone(o.Present), func(w string) bool {
			at, ok := o.Held[w]
			return o.Held != nil && (!ok || at.Compare(k.Cursor) < 0)
		})
		if k.heldBy(has) || k.durable() {
			kept = append(kept, k)
			continue
		}
		j.log(c.At, c.Node, "checkpoint at %s given up: its workers %v are absent or have lost it", s.position(k.Cursor), k.Workers)
	}
	j.Checkpoints = kept
}

// Delete removes a job or a search that has ended. The workers then delete its files. Deleting the same job twice is
// not an error, because a request may be retried if the leader fails before it has answered.
type Delete struct {
	Job string `json:"job"`
	// KeepBest applies to a search. It deletes only the jobs of the losing trials, and keeps the job of the best trial.
	KeepBest bool `json:"keep_best,omitempty"`
}

func (*Delete) kind() string { return "delete" }

func (o *Delete) apply(s *State, _ Command) (string, error) {
	if h := s.searches[o.Job]; h != nil {
		return s.deleteSearch(h, o.KeepBest)
	}
	j, err := s.Job(o.Job)
	if err != nil && s.wasDeleted(o.Job) {
		return o.Job, nil
	}
	if err != nil {
		return "", err
	}
	if s.searching(j) {
		return "", fmt.Errorf("%w: %s is a trial of search %s, which needs its results; wait for the search to end, or cancel it", ErrPhase, j.ID, j.Search)
	}
	if !j.Phase.Ended() {
		return "", fmt.Errorf("%w: %s is %s; cancel it first", ErrPhase, j.ID, j.Phase)
	}
	s.forget(j)
	return j.ID, nil
}

// Note adds a line to a job's log.
type Note struct {
	Job     string `json:"job"`
	Worker  string `json:"worker"`
	Message string `json:"message"`
	// Topic is optional. If it is set, the message is also shown as a [Warning] about the topic. An empty Message then
	// withdraws the worker's earlier warning about the topic.
	Topic string `json:"topic,omitempty"`
	// Lasting means that the warning is about the model rather than the worker. Such a warning stays after the worker
	// has left and the job has ended.
	Lasting bool `json:"lasting,omitempty"`
}

func (*Note) kind() string { return "note" }

func (o *Note) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if o.Topic != "" {
			j.warn(c, o)
		} else {
			j.log(c.At, o.Worker, "%s", o.Message)
		}
		return nil
	})
}
