package cluster

// Cause is the machine-readable reason why a job is in its current phase. Job.Reason gives the same information as text
// for people, and no decision may depend on that text.
type Cause struct {
	Kind CauseKind `json:"kind"`
	// Epoch and Step give the point in training at which the job is waiting for its client program (see [ClientWait]).
	// ClientLost means that the client is not connected.
	Epoch      int32 `json:"epoch,omitempty"`
	Step       int64 `json:"step,omitempty"`
	ClientLost bool  `json:"client_lost,omitempty"`
	// Free and Alive are the numbers of free and of live workers. They are set if the job is waiting because there are
	// too few workers.
	Free  int `json:"free,omitempty"`
	Alive int `json:"alive,omitempty"`
	// Fault describes the failure that stopped the job's previous set of workers. The same text appears in Job.Reason:
	// at its start if the job is running again, and otherwise in parentheses at its end.
	Fault string `json:"fault,omitempty"`
}

// CauseKind classifies a Cause.
type CauseKind string

// These kinds classify what a job is waiting for.
const (
	AwaitsCallback CauseKind = "callback" // The client's callback has not returned yet.
	AwaitsBatch    CauseKind = "batch"    // The client has not sent the next batch.
	AwaitsStore    CauseKind = "store"    // The blob stores have no space for the next batch.
	AwaitsMemory   CauseKind = "memory"   // The job needs workers with more memory.

	awaitsWorkers    CauseKind = "workers"
	awaitsOtherJobs  CauseKind = "other_jobs" // Other jobs are using the workers.
	awaitsHolder     CauseKind = "holder"     // Only workers that the job cannot get now have its training state.
	awaitsCheckpoint CauseKind = "checkpoint" // No live worker has the checkpoint that the job needs.

	workersReady CauseKind = "ready" // The job is running, and started because enough workers were free.
	otherCause   CauseKind = "other"
)

// Why returns the reason, in machine-readable form, why a job that has not ended is in its current phase. For jobs from
// old logs that recorded no [Cause], it derives one from Job.Reason.
func (j *Job) Why() Cause {
	if j.Cause.Kind != "" || j.Phase.Ended() {
		return j.Cause
	}
	return causeOfOldReason(j)
}

// continues reports whether two causes mean that a job is still waiting for the same thing. It compares all fields
// except Fault.
func (c Cause) continues(earlier Cause) bool {
	c.Fault = earlier.Fault
	return c == earlier
}

// faultNote returns c.Fault formatted as a suffix for Job.Reason, or "" if there was no fault.
func (c Cause) faultNote() string {
	if c.Fault == "" {
		return ""
	}
	return " (" + c.Fault + ")"
}

// explanation pairs a machine-readable Cause with the text that users see.
type explanation struct {
	Cause
	text string
}

func explain(kind CauseKind, text string) explanation { return explanation{Cause{Kind: kind}, text} }

// logged returns the Cause to write to the Raft log. If the cluster's log format is too old to hold causes, it returns
// the zero Cause, which older coordinators can decode. Otherwise it returns c unchanged.
func (p *planner) logged(c Cause) Cause {
	if !p.state.Writes(callsVersion) {
		return Cause{}
	}
	return c
}

// enter moves the job to phase p with a reason for users, and clears the machine-readable Cause.
func (j *Job) enter(p Phase, reason string) {
	j.Phase, j.Reason = p, reason
	j.Cause = Cause{}
}
