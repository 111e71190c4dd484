package cluster

import (
	"cmp"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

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
	// MinLevel is the feature level that the job's workers must have (see buildinfo.FeatureLevel), or 0 if any worker
	// will do. Its JSON name is the one by which older leaders schedule.
	MinLevel uint32 `json:"min_edition,omitzero" log:"5"`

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
	if o.Name == "" {
		return fmt.Errorf("%w: the job has no name", ErrInvalid)
	}
	return checkMinWorkers(o.MinWorkers, o.MaxWorkers, o.Lanes)
}

// checkMinWorkers returns ErrInvalid unless a job's workers.min is at least 1, and exceeds neither its workers.max nor
// its number of lanes.
func checkMinWorkers(minWorkers, maxWorkers, lanes int) error {
	switch {
	case minWorkers < 1:
		return fmt.Errorf("%w: workers.min is %d, but it must be at least 1", ErrInvalid, minWorkers)
	case minWorkers > maxWorkers:
		return fmt.Errorf("%w: workers.min (%d) must not be greater than workers.max (%d)", ErrInvalid, minWorkers, maxWorkers)
	case minWorkers > lanes:
		return fmt.Errorf("%w: workers.min (%d) must not be greater than lanes (%d), because each worker needs a lane (a slice of the batch)",
			ErrInvalid, minWorkers, lanes)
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
		MinLevel: o.MinLevel, Texts: o.Texts, Recommender: o.Recommender, Phase: Queued, Reason: "queued", SubmittedAt: c.At, Provenance: Provenance{VerifyAll: o.VerifyAll},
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
	return "", fmt.Errorf("%w: request id %.100q was already used for job %s, which has a different job file, data or owner; "+
		"use a new request id, or an empty one",
		ErrInvalid, o.RequestID, j.ID)
}
