package cluster

// Cause says why a job is in its phase. Programs read it; Job.Reason says the same to people, and decides nothing.
type Cause struct {
	Kind CauseKind `json:"kind"`
	// Epoch and Step are as in ClientWait. ClientLost means that the client is not connected.
	Epoch      int32 `json:"epoch,omitempty"`
	Step       int64 `json:"step,omitempty"`
	ClientLost bool  `json:"client_lost,omitempty"`
	// Free and Alive count the workers, if they are too few.
	Free  int `json:"free,omitempty"`
	Alive int `json:"alive,omitempty"`
	// Fault describes what has ended the last generation, for the end of the reason.
	Fault string `json:"fault,omitempty"`
}

// CauseKind classifies a Cause.
type CauseKind string

// What a job waits for.
const (
	AwaitsCallback CauseKind = "callback" // a decision of its client
	AwaitsBatch    CauseKind = "batch"    // a batch of its client
	AwaitsStore    CauseKind = "store"    // room for that batch in the blob stores
	AwaitsMemory   CauseKind = "memory"   // workers with more memory

	awaitsWorkers    CauseKind = "workers"
	awaitsOtherJobs  CauseKind = "other_jobs" // the workers that they have
	awaitsHolder     CauseKind = "holder"     // a live worker that has its state
	awaitsCheckpoint CauseKind = "checkpoint" // which no live worker has

	workersReady CauseKind = "ready" // it runs because workers were free
	otherCause   CauseKind = "other"
)

// Why returns the cause of the phase of a job that has not ended, whichever log version has recorded it.
func (j *Job) Why() Cause {
	if j.Cause.Kind != "" || j.Phase.Ended() {
		return j.Cause
	}
	return causeOfOldReason(j)
}

// continues reports whether two causes describe the same wait.
func (c Cause) continues(earlier Cause) bool {
	c.Fault = earlier.Fault
	return c == earlier
}

// faultNote returns the end of the reason.
func (c Cause) faultNote() string {
	if c.Fault == "" {
		return ""
	}
	return " (" + c.Fault + ")"
}

// explanation is a cause with its text.
type explanation struct {
	Cause
	text string
}

func explain(kind CauseKind, text string) explanation { return explanation{Cause{Kind: kind}, text} }

// logged returns c if the log can hold it, and otherwise zero.
func (p *planner) logged(c Cause) Cause {
	if !p.state.Writes(callsVersion) {
		return Cause{}
	}
	return c
}

// enter moves the job to a phase, for a reason that no program needs to know.
func (j *Job) enter(p Phase, reason string) {
	j.Phase, j.Reason = p, reason
	j.Cause = Cause{}
}
