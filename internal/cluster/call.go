package cluster

import (
	"errors"
	"fmt"
	"slices"
)

// A call is a user's request to train a job and to receive its result. The program that made the call is its client. A
// call outlasts its client: if the user repeats the call, the new client takes the job over.
//
//	        Submit              Attach              Done                   Collect
//	(none) -------> client A ----------> client B -------> result waits -----------> collected
//	                                                       (Attach works too)
//
// Each client gets a lease, which is a fencing token that is higher than all earlier ones. Only the client with the
// highest lease may send batches, answer callbacks, stop the job or collect its result. Leases are derived from the
// leader's clock, so they keep rising even after a restore from a backup. Whether the client is still connected is not
// replicated; only the leader tracks that.

// callsVersion is the version of the Raft log format that introduced [Call] and [Cause].
const callsVersion = 6

// ErrReplaced means that another client has taken the job over. The old client may only watch the job from now on.
var ErrReplaced = errors.New("another client has taken the job over")

// Call records which client program owns a job and is waiting for its result. When a user repeats a request, the new
// client takes the job over with a higher lease, which serves as a fencing token.
type Call struct {
	// Leased means that the client supports leases (fencing tokens), and will confirm with [Collect] that it has saved
	// the result. A client that does not ask for a lease does neither.
	Leased bool `json:"leased,omitempty"`
	// Digest is a hash that identifies the job as the user wrote it. Releases up to 0.12 set it only together with Scale.
	// Scale is the override that replaced "machines: all" with concrete settings, if the job has that. If the user
	// repeats the request, the same override is used again.
	Digest string `json:"digest,omitempty"`
	Scale  string `json:"scale,omitempty"`

	// Input is a digest of the latest client's request, including all of its data. It is empty if the data cannot be
	// identified without reading them.
	Input string `json:"input,omitzero" log:"7"`

	// Lease is the highest fencing token that a client of this job has received. It is 0 until a client asks for one.
	Lease uint64 `json:"lease,omitempty"`
	// Attached means that the current client took the job over from an earlier client.
	Attached  bool `json:"attached,omitempty"`
	Collected bool `json:"collected,omitempty"`
}

// OwnersLease returns the lease (fencing token) that the job's current client sends with its requests. It is 0 if that
// client does not support leases.
func (c Call) OwnersLease() uint64 {
	if !c.Leased {
		return 0
	}
	return c.Lease
}

// Replaced reports whether the client that holds the given lease has lost the job to a newer client.
func (c Call) Replaced(lease uint64) bool { return lease != c.OwnersLease() && lease <= c.Lease }

// after returns a copy of the Call with a lease (fencing token) for a client that takes the job over. The new lease is
// higher than the previous one, which the argument last gives, and is at least the command's Unix time in milliseconds.
// No lease is assigned if no client of the job has ever supported leases.
func (c Call) after(last uint64, cmd Command) Call {
	if c.Leased || last > 0 {
		c.Lease = max(last+1, uint64(max(cmd.At.UnixMilli(), 0)))
	}
	return c
}

// AwaitsCollection reports whether the job has a result that its client has not saved yet.
func (j *Job) AwaitsCollection() bool {
	return j.Phase == Succeeded && j.Call.Leased && !j.Call.Collected
}

// Attach hands an existing job over to a new client, which has repeated the request that started the job.
type Attach struct {
	Job string `json:"job"`
	// The remaining fields have the same meaning as in [Submit], and replace the job's values.
	RequestID     string    `json:"request_id,omitempty"`
	Call          Call      `json:"call,omitzero"`
	Supervised    bool      `json:"supervised,omitempty"`
	Callbacks     Callbacks `json:"callbacks,omitzero"`
	WithOptimizer bool      `json:"with_optimizer,omitempty"`
	MinWorkers    int       `json:"min_workers"`
	MaxWorkers    int       `json:"max_workers"`
	PreferWorkers int       `json:"prefer_workers,omitempty"`
}

// AttachTo converts a Submit into an operation that hands the existing job with the given id over to the submitting
// client, instead of queueing a new job.
func (o *Submit) AttachTo(id string) *Attach {
	return &Attach{Job: id, RequestID: o.RequestID, Call: o.Call, Supervised: o.Supervised, Callbacks: o.Callbacks, WithOptimizer: o.WithOptimizer,
		MinWorkers: o.MinWorkers, MaxWorkers: o.MaxWorkers, PreferWorkers: o.PreferWorkers}
}

func (*Attach) kind() string { return "attach" }

func (*Attach) logVersion() uint32 { return callsVersion }

func (o *Attach) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if o.RequestID != "" && slices.ContainsFunc(s.recent, func(other *Job) bool { return other.RequestID == o.RequestID && other.ID != j.ID }) {
			return fmt.Errorf("%w: request id %.100q belongs to another job: use a new request id, or an empty one", ErrInvalid, o.RequestID)
		}
		if err := checkMinWorkers(o.MinWorkers, o.MaxWorkers, j.Lanes); err != nil {
			return err
		}
		if err := s.admitsWorkers(j.Owner, o.MinWorkers); err != nil && o.MinWorkers > j.MinWorkers && !j.Phase.Ended() {
			return err
		}

		o.takeOver(j, c)
		return nil
	})
}

// takeOver makes the new client the owner of j, and applies the client's settings to the job.
func (o *Attach) takeOver(j *Job, c Command) {
	// Check whether the workers' current settings would leave the new client without the optimizer's final state. That
	// happens if the old client did not ask for the state. It also happens if only one of the two clients supports
	// leases: a client with leases gets the state through the coordinators, and any other client gets it from the
	// workers.
	missesOptimizer := o.WithOptimizer && (!j.WithOptimizer || j.Call.Leased != o.Call.Leased)

	j.RequestID, j.Call = o.RequestID, o.Call.after(j.Call.Lease, c)
	j.Call.Attached = true
	if j.Phase.Ended() {
		return
	}

	j.MinWorkers, j.MaxWorkers = o.MinWorkers, o.MaxWorkers
	j.PreferWorkers = o.PreferWorkers
	if len(j.Members)+len(j.Invited) > j.maxMembers() {
		j.Invited = nil
	}

	// The current workers run with the old client's settings. If those no longer fit, suspend the job, so that it
	// restarts with the new settings.
	n := len(j.Members)
	waitsElsewhere := j.Supervised != o.Supervised || o.Supervised && !j.Callbacks.equal(o.Callbacks)
	outdated := n > j.maxMembers() || n < j.MinWorkers && j.Phase == Running || waitsElsewhere || missesOptimizer
	j.Supervised, j.WithOptimizer = o.Supervised, o.WithOptimizer
	j.Callbacks = o.Callbacks
	if outdated && n > 0 && j.Phase.Holds() && !j.Turn.Saving {
		j.preempt(c, "suspended to continue with the settings of its new client")
		j.Orderly = false
	}
}

// RestoreLease is the operation that gives a job back to the client with the given lease (fencing token). It is needed
// when the cluster has gone back to an older state, for example from a backup, and has forgotten that this client took
// the job over with [Attach].
type RestoreLease struct {
	Job   string `json:"job"`
	Lease uint64 `json:"lease"`
}

func (*RestoreLease) kind() string { return "restore_lease" }

func (*RestoreLease) logVersion() uint32 { return callsVersion }

func (o *RestoreLease) apply(s *State, _ Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if o.Lease >= 1<<63 { // Reject huge values, so that the higher leases of later clients cannot overflow.
			return fmt.Errorf("%w: the client cannot take control of the job, because its lease number %d was not issued by this cluster",
				ErrInvalid, o.Lease)
		}
		if o.Lease > j.Call.Lease {
			j.Call.Lease, j.RequestID = o.Lease, ""
			j.Call.Leased, j.Call.Attached = true, true
		}
		return nil
	})
}

// Collect is the operation that records that the client program has saved the result of its job. The job then no longer
// waits for a client, and the coordinators may delete the optimizer's state.
type Collect struct {
	Job   string `json:"job"`
	Lease uint64 `json:"lease"`
	// KeepOptimizer keeps the optimizer's state nevertheless, for a cluster that adopts the job (see [Adoption]).
	KeepOptimizer bool `json:"keep_optimizer,omitzero" log:"8"`
}

func (*Collect) kind() string { return "collect" }

func (*Collect) logVersion() uint32 { return callsVersion }

func (o *Collect) apply(s *State, _ Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if j.Call.Replaced(o.Lease) {
			return ErrReplaced
		}
		if j.Phase != Succeeded {
			return fmt.Errorf("%w: the job is %s, so it has no result", ErrPhase, j.Phase)
		}
		j.Call.Collected = true
		if !o.KeepOptimizer {
			j.dropOptimizer()
		}
		return nil
	})
}
