package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// The operations that users ask for.

// Submit queues a job that has passed its checks. If a job with the same request
// id exists, nothing is queued and Apply returns the id of that job, or ErrInvalid if
// its owner, job file or data differ.
type Submit struct {
	RequestID string `json:"request_id,omitempty"`
	// AttachKey is as in Job.
	AttachKey string `json:"attach_key,omitzero" log:"5"`
	// Call describes the client, with Leased, Digest and Scale.
	Call Call `json:"call,omitzero" log:"6"`
	// Resumes, if not nil, names a cancelled job with the same input that continues in place of a new one.
	Resumes *Resume `json:"resumes,omitzero" log:"5"`
	// Follows has Job, Epochs and Steps if the job continues another.
	Follows Follows `json:"follows,omitzero" log:"7"`
	// Owner is the user who submits the job; empty if unknown.
	Owner string `json:"owner,omitempty"`
	// Token is a few random letters that make the job's key unique. The first token of a
	// cluster also marks the keys of all later jobs.
	Token    string `json:"token,omitempty"`
	Name     string `json:"name"`
	Priority int    `json:"priority"`
	Spec     []byte `json:"spec"`
	// Data is the DataRef of the named dataset that the job uses, if any.
	Data          string `json:"data,omitempty"`
	DataRoot      string `json:"data_root"`
	TrainManifest []byte `json:"train_manifest"`
	TestManifest  []byte `json:"test_manifest,omitempty"`
	// ValidationManifest is empty if the job has no validation data.
	ValidationManifest []byte `json:"validation_manifest,omitempty"`
	// Shards is the id of the list of the manifests' shards in the blob store; empty if they are not there.
	Shards string `json:"shards,omitempty"`
	// Rules is the version of the rules by which the data were read; 0 if their format has none, and before release 0.5.
	Rules int `json:"rules,omitempty"`
	// Baseline holds the metrics of a trivial prediction for other data than time series.
	Baseline map[string]float64 `json:"baseline,omitempty"`
	// Naive holds the metrics of the naive forecast if the data is a time series.
	Naive map[string]float64 `json:"naive,omitempty"`

	// Labels lists those that its workers must have, separated by commas.
	Labels string `json:"labels,omitempty"`
	// MinEdition is the edition of the job, which its workers must compute; 0 stands for View.Edition.
	MinEdition uint32 `json:"min_edition,omitzero" log:"5"`

	Lanes         int   `json:"lanes"`
	MinWorkers    int   `json:"min_workers"`
	MaxWorkers    int   `json:"max_workers"`
	PreferWorkers int   `json:"prefer_workers,omitempty"` // taken if free, even if fewer are faster
	Epochs        int   `json:"epochs"`
	StepsPerEpoch int64 `json:"steps_per_epoch"`
	Records       int64 `json:"records"`
	Parameters    int64 `json:"parameters"`
	// ModelBytes is the room that the model and its base will take in a blob store; 0 if it is unknown.
	ModelBytes int64 `json:"model_bytes,omitempty"`
	// Base is zero unless most parameters are frozen, and come from files.
	Base Base `json:"base,omitzero"`
	// Settings are the fields of the job file that were replaced, each "path=value".
	Settings []string `json:"settings,omitempty"`
	// Supervised is as in Job.
	Supervised bool `json:"supervised,omitempty"`
	// Callbacks is as in Job.
	Callbacks Callbacks `json:"callbacks,omitzero" log:"6"`
	// WithOptimizer is as in Job.
	WithOptimizer bool `json:"with_optimizer,omitzero" log:"5"`
	// Fed is as in Job.
	Fed bool `json:"fed,omitzero" log:"5"`
	// VerifyAll means that a second worker recomputes every lane.
	VerifyAll bool `json:"verify_all,omitempty"`
	// Memory is about how many bytes each worker needs if there are MaxWorkers.
	Memory float64 `json:"memory,omitempty"`
	// MemoryAdvice says how the job can need less.
	MemoryAdvice string `json:"memory_advice,omitempty"`
	// Cost describes the job's work, communication and memory. It is zero for jobs of earlier releases,
	// which take all workers that they may have.
	Cost cost.Job `json:"cost,omitzero"`
	// Verifies means that workers recompute their neighbours' lanes in some steps, and need the memory for that.
	Verifies bool `json:"verifies,omitempty"`
	// About describes the network and the data, as JSON.
	About []byte `json:"about,omitempty"`
	// Texts names those of Spec, About and the manifests that are in the blob stores instead.
	Texts Texts `json:"texts,omitzero"`
	// Recommender is as in Job.
	Recommender bool `json:"recommender,omitempty"`
	// Notes are lines for the job's log about what the checks found.
	Notes []string `json:"notes,omitempty"`
	// Search and Trial name the trial that the job trains, if any. If that has a job already,
	// nothing is queued and Apply returns its id.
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

// queue adds the job, if its data exist and its owner may have it.
func (o *Submit) queue(s *State, c Command) (string, error) {
	if err := s.hasData(o.Data); err != nil {
		return "", err
	}
	if err := s.admits(o.Owner, o.MinWorkers); err != nil {
		return "", err
	}
	if err := s.AllowsPriority(o.Owner, o.Priority); err != nil && o.Search == "" { // trials of a search go on at the limit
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
	if c.submission != nil {
		j.dateFrom(c.submission, c)
	}
	j.log(c.At, c.Node, "submitted: %d records, %d steps per epoch, %d epochs, %d parameters",
		j.Records, j.StepsPerEpoch, j.Epochs, j.Parameters)
	for _, note := range o.Notes {
		j.log(c.At, c.Node, "%s", note)
	}
	if o.Follows.Job != "" {
		s.succeed(j, o.Follows, c)
	}
	s.put(j)
	return j.ID, nil
}

// repeat answers a request whose id has already queued j.
func (o *Submit) repeat(j *Job) (string, error) {
	if o.Owner == j.Owner && o.sameInput(j) {
		return j.ID, nil
	}
	return "", fmt.Errorf("%w: request id %.100q already queued %s, whose job file, data or owner differ: use a new request id, or an empty one",
		ErrInvalid, o.RequestID, j.ID)
}

// Cancel ends a job, or a search with its jobs. Cancelling it again is not an error, but one that
// succeeded or failed cannot be cancelled.
type Cancel struct {
	Job string `json:"job"`
	// Reason is empty if the user cancels the job.
	Reason string `json:"reason,omitempty"`
	// Lease is set if the job's client stops it, and nil for a command.
	Lease *uint64 `json:"lease,omitzero" log:"6"`
}

func (*Cancel) kind() string { return "cancel" }

func (o *Cancel) apply(s *State, c Command) (string, error) {
	if h := s.searches[o.Job]; h != nil {
		if h.Phase == Cancelled {
			return h.ID, nil
		}
		return s.endSearch(c, h.ID, Cancelled, "")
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
		j.log(c.At, c.Node, "cancelled at %s", j.Cursor)
		return nil
	})
}

// Resume queues a cancelled or failed job again. It readmits all suspended and
// excluded workers. If a queued or waiting job has enough workers and lacks only a
// checkpoint, Resume drops the checkpoints that no present worker has, so that a
// lost disk does not block the job for ever. Resuming a running job changes nothing.
type Resume struct {
	Job string `json:"job"`
	// Present lists the workers that are alive.
	Present []string `json:"present,omitempty"`
	// Held holds the state that each of them has. A worker may have saved a checkpoint and
	// returned without its disk. Nil means unknown.
	Held map[string]Cursor `json:"held,omitzero"`
}

// Resume returns the operation that resumes j.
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
		j.forget(c, o)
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
		if !j.Fed { // a fed job needs its client again
			j.Supervised, j.WithOptimizer = false, false
		}
		j.log(c.At, c.Node, "resumed")
	}
	j.Attempts, j.Suspended, j.Suspensions, j.Crashes, j.GuestDeaths = 0, nil, nil, nil, nil
	j.Excluded, j.ExcludedFor = nil, Blame{}
	return nil
}

// forget drops the checkpoints that no present worker has, and of which there is no copy. If the job
// has too few workers anyway it keeps them, because those still to come may have the files.
func (j *Job) forget(c Command, o *Resume) {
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
		j.log(c.At, c.Node, "checkpoint at %s given up: its workers %v are absent or have lost it", k.Cursor, k.Workers)
	}
	j.Checkpoints = kept
}

// Delete forgets a job or a search that has ended. Workers then delete its files. Deleting it again is not an
// error, because the leader may fail before it has answered.
type Delete struct {
	Job string `json:"job"`
	// KeepBest deletes a search with only those of its jobs that have lost it.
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
	// Topic makes the message a Warning, or withdraws that if Message is empty.
	Topic string `json:"topic,omitempty"`
	// Lasting sets Warning.Lasting.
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
