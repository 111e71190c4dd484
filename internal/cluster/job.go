package cluster

import (
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// Job is one training job. A *Job that State has returned never changes, because Apply replaces it with a modified
// copy. Readers therefore need no lock, and can detect a change by comparing pointers.
type Job struct {
	ID string `json:"id"`
	// Key identifies the job in messages to workers and on their disks. Unlike ID, it is unique across clusters, even
	// if one cluster was started from an old copy of another's state. Jobs from log version 1 were recorded without a
	// key, and use their ID.
	Key      string `json:"key,omitempty"`
	Name     string `json:"name"`
	Number   uint64 `json:"number"` // the job's sequence number in the cluster, counted from 1
	Priority int    `json:"priority"`
	// RequestID is chosen by the client to make submitting idempotent: a request that is sent again does not queue a
	// second job.
	RequestID string `json:"request_id,omitempty"`
	// AttachKey, if it is not empty, lets a later request with the same owner and the same key take this job over
	// instead of queueing a new one.
	AttachKey string `json:"attach_key,omitzero" log:"5"`
	// Call records which client program currently controls the job and will receive its result.
	Call Call `json:"call,omitzero" log:"6"`
	// Follows is set if this job continues the training of an earlier job. Followed is set if a later job continues
	// this one.
	Follows  Follows `json:"follows,omitzero" log:"7"`
	Followed bool    `json:"followed,omitzero" log:"7"`
	// Owner is the user who submitted the job. It is empty if the user is unknown.
	Owner string `json:"owner,omitempty"`
	// Search is the id of the hyperparameter search in which this job is a trial, if any.
	Search string `json:"search,omitempty"`
	// Supervised means that the job pauses after each epoch until its client program lets it continue. The client exits
	// when the job ends, so [Resume] clears this field. The exception is a job whose batches come from a client,
	// because it cannot run without one.
	Supervised bool `json:"supervised,omitempty"`
	// Callbacks specifies the steps after which the client's callbacks run. The job pauses for them only while
	// Supervised is set.
	Callbacks Callbacks `json:"callbacks,omitzero" log:"6"`
	// WithOptimizer means that the client has asked for the optimizer's final state. [Resume] clears this field
	// whenever it clears Supervised.
	WithOptimizer bool `json:"with_optimizer,omitzero" log:"5"`
	// Fed means that the job's client sends the batches during training. Feed lists the batches that the coordinators
	// are buffering.
	Fed  bool `json:"fed,omitzero" log:"5"`
	Feed Feed `json:"feed,omitzero" log:"5"`

	// The following fields describe what the user asked for. They are set by Submit.

	Spec []byte `json:"spec"` // the job file, as canonical YAML
	// Settings lists the overrides that were applied to the job file, each in the form "path=value".
	Settings []string `json:"settings,omitempty"`

	// Data identifies the version of the named dataset that the job uses, such as "clothes@2". It is empty for other
	// data.
	Data          string `json:"data,omitempty"`
	DataRoot      string `json:"data_root"`
	TrainManifest []byte `json:"train_manifest"`
	TestManifest  []byte `json:"test_manifest,omitempty"`
	// ValidationManifest is empty if the job has no validation data.
	ValidationManifest []byte `json:"validation_manifest,omitempty"`
	// Shards identifies the file in the blob store that lists the job's data shards. It is empty if the shards are not
	// in the blob store, as for jobs of earlier releases.
	Shards string `json:"shards,omitempty"`
	// Rules is the version of the parsing rules with which the job's data files were read. It is 0 if the data format
	// has no versioned rules, and in jobs from before release 0.5.
	Rules int `json:"rules,omitempty"`
	// Baseline holds the metrics of a trivial predictor, for comparison with the model. For time series and
	// recommenders, the field Naive is set instead.
	Baseline map[string]float64 `json:"baseline,omitempty"`
	// Naive holds the metrics of a naive baseline, for comparison with the model. That is the naive forecast for a time
	// series, and recommending the most popular items for a recommender. It is empty for other jobs.
	Naive map[string]float64 `json:"naive,omitempty"`
	// About is a JSON description of the network and the data, for display to users. It is empty for jobs of earlier
	// releases.
	About []byte `json:"about,omitempty"`
	// Texts refers to the blobs that hold Spec, About or the manifests, if those are too large to keep in the
	// replicated state.
	Texts Texts `json:"texts,omitzero"`

	// Labels is the comma-separated list of labels that the job's workers must have. It is the union of OwnLabels,
	// which the job itself requires, and the labels of its dataset.
	Labels    string `json:"labels,omitempty"`
	OwnLabels string `json:"own_labels,omitempty"`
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
	// ModelBytes, Base, Cost, Verifies and MemoryAdvice describe the job's demand for storage, computation and memory.
	// They are copied from [Submit], which documents them.
	ModelBytes   int64    `json:"model_bytes,omitempty"`
	Base         Base     `json:"base,omitzero"`
	Cost         cost.Job `json:"cost,omitzero"`
	Verifies     bool     `json:"verifies,omitempty"`
	MemoryAdvice string   `json:"memory_advice,omitempty"`

	// The following fields describe the job's scheduling state and its progress.

	Phase  Phase  `json:"phase"`
	Reason string `json:"reason"`                 // why the job is in this phase, as text for users
	Cause  Cause  `json:"cause,omitzero" log:"6"` // the machine-readable form of Reason; read it with Why
	// Generation is the number of the job's latest generation, which is a fixed set of workers that train together. It
	// is 0 before the job first starts.
	Generation   uint64    `json:"generation"`
	GenerationAt time.Time `json:"generation_at,omitzero"`
	// Edition is the version of the numerics with which the job last trained, or 0 if that was not recorded. For a
	// job with a MinLevel it is that level instead, because the numerics of such a job never change.
	// EditionSince is the number of the first generation (set of workers) that used this version.
	Edition      uint32 `json:"edition,omitempty"`
	EditionSince uint64 `json:"edition_since,omitempty"`
	// Members lists the workers that train the job, or that trained it last. They are reserved for the job while it is
	// running or waiting.
	Members []Member `json:"members,omitempty"`
	// Invited lists the workers that are preparing to join the job. Like the members, they are reserved for it.
	Invited []Invitation `json:"invited,omitempty"`
	// Orderly means that the job's workers last changed as planned, and not because the ring broke. The previous
	// workers then finish their current step before the change takes effect.
	Orderly bool `json:"orderly,omitempty"`
	// Turn records when the job was last started and suspended.
	Turn Turn `json:"turn,omitzero"`
	// Timing and Calibration hold measurements of the job's speed.
	Timing      Timing      `json:"timing,omitzero"`
	Calibration Calibration `json:"calibration,omitzero"`
	// Restore means that no member has the job's training state, so the first member must fetch the durable copy of the
	// newest checkpoint.
	Restore bool `json:"restore,omitempty"`
	// Blames holds the members' reports that the current ring has broken. BrokenAt is the time of the first report.
	Blames   []Blame   `json:"blames,omitempty"`
	BrokenAt time.Time `json:"broken_at,omitzero"`
	// Attempts is the number of times that the job has been started or restarted since it last made progress.
	Attempts int `json:"attempts,omitempty"`
	// Crashes is the latest streak of worker crashes without lasting progress, or nil.
	Crashes *Crashes `json:"crashes,omitempty"`
	// GuestDeaths records the workers whose processes have died recently, and how long each must stay out of the job.
	// Despite its name it covers members as well as invited workers; see deaths.go.
	GuestDeaths map[string]Suspension `json:"guest_deaths,omitempty"`
	// Balanced counts how many times in a row the job was restarted only to rebalance the work among the same workers.
	Balanced int `json:"balanced,omitempty"`
	// Suspended maps worker ids to the time until which those workers are kept out of the job.
	Suspended map[string]time.Time `json:"suspended,omitempty"`
	// Suspensions records how often each worker was recently kept out of the job, for exponential backoff.
	Suspensions map[string]Suspension `json:"suspensions,omitempty"`
	// Trial records an experiment in which the job runs without a worker whose network seems to slow it down. Only the
	// logs of releases up to 0.6 contain such experiments.
	Trial Trial `json:"trial,omitzero"`
	// Excluded maps the ids of workers that had an error with their disk or data to the process (incarnation) that had
	// the error. These workers are kept out of the job until they restart.
	Excluded map[string]string `json:"excluded,omitempty"`
	// Warnings holds the current problems that workers have reported, and the lasting problems of the model.
	Warnings []Warning `json:"warnings,omitempty"`
	// HeldAt is the time since which the job has been waiting for the same reason. It is zero while the job is running.
	HeldAt time.Time `json:"held_at,omitzero"`
	// Abandoned is the newest checkpoint that the job gave up because no live worker had it (see [Rewind]), or nil.
	Abandoned *Checkpoint `json:"abandoned,omitempty"`
	// Model identifies the model file. It is set once a quorum of the coordinators has stored the model.
	Model Blob `json:"model,omitzero"`
	// ModelParts is set if the coordinators store the model in parts instead of as one file. The first part holds what
	// is specific to this job. The other parts hold the frozen base weights, which other jobs may share.
	ModelParts []Blob `json:"model_parts,omitempty"`
	// ModelLost means that all of the coordinators' copies of the model were found to be damaged or missing.
	ModelLost bool `json:"model_lost,omitempty"`
	// Optimizer identifies the file with the optimizer's final state, which is kept until the client collects it.
	// OptimizerLost means that all copies of that file were found to be damaged or missing.
	Optimizer     Blob `json:"optimizer,omitzero" log:"6"`
	OptimizerLost bool `json:"optimizer_lost,omitzero" log:"6"`
	// Provenance records which workers have contributed to which checkpoints, so that the job can be rolled back if a
	// worker computes wrong results.
	Provenance Provenance `json:"provenance,omitzero"`
	// ExcludedFor records the most recent error for which a worker was excluded from the job.
	ExcludedFor Blame `json:"excluded_for,omitzero"`

	Cursor      Cursor        `json:"cursor"`  // the furthest position that the workers have ever reported
	Reached     Cursor        `json:"reached"` // the position that the workers reported most recently
	History     []EpochResult `json:"history,omitempty"`
	Checkpoints []Checkpoint  `json:"checkpoints,omitempty"` // sorted by position, oldest first
	WeightsSHA  string        `json:"weights_sha256,omitempty"`
	Error       string        `json:"error,omitempty"`
	Events      []Event       `json:"events,omitempty"` // the most recent, oldest first
	Logged      int64         `json:"logged"`           // the total number of events, including those dropped from Events

	SubmittedAt time.Time `json:"submitted_at"`
	// QueuedAt is when the job entered the queue after its data had been uploaded and prepared. It is zero if the job
	// was queued directly.
	QueuedAt  time.Time `json:"queued_at,omitzero" log:"7"`
	StartedAt time.Time `json:"started_at,omitzero"`
	EndedAt   time.Time `json:"ended_at,omitzero"`
	// EndedAfter records when the job ended, measured on the cluster's elapsed-time counter rather than by a clock (see
	// [Pass]).
	EndedAfter time.Duration `json:"ended_after,omitempty"`
	// Archived means that only the job's model, job file and final results are left (see [Archive]).
	//
	// Recommender means that the model contains records of the training data. It lets [Job.HoldsRecords] answer when
	// the training manifest is no longer in the state.
	Archived    bool `json:"archived,omitempty"`
	Recommender bool `json:"recommender,omitempty"`
}

// Member returns the member with this worker id, or nil.
func (j *Job) Member(id string) *Member {
	if i := slices.IndexFunc(j.Members, func(m Member) bool { return m.Worker == id }); i >= 0 {
		return &j.Members[i]
	}
	return nil
}

// Floor returns the job's newest complete checkpoint, or nil. The job must never restart from a training state that is
// older than this checkpoint.
func (j *Job) Floor() *Checkpoint {
	for i := len(j.Checkpoints) - 1; i >= 0; i-- {
		if j.Checkpoints[i].Complete {
			return &j.Checkpoints[i]
		}
	}
	return nil
}

// maxMembers returns the largest number of workers that the job can use.
func (j *Job) maxMembers() int { return min(j.MaxWorkers, j.Lanes) }

// end moves the job to the final phase p, which is Succeeded, Failed or Cancelled, and clears its scheduling state.
func (j *Job) end(c Command, p Phase, reason string) {
	j.enter(p, reason)
	j.EndedAt = c.At
	j.HeldAt, j.Invited, j.Crashes, j.GuestDeaths, j.Turn = time.Time{}, nil, nil, nil, Turn{Favoured: j.Turn.Favoured}
	j.dropWarnings(nil)
	j.Feed = Feed{}
	j.Blames, j.BrokenAt, j.Suspended, j.Suspensions, j.Trial = nil, time.Time{}, nil, nil, Trial{}
}
