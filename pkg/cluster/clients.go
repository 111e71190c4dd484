package cluster

import (
	"cmp"
	"fmt"
	"time"
)

// Jobs that wait for their client.
//
//	          a callback lasts             clientGrace          another job can use its workers,
//	training ------------------> waiting --------------> idle ----------------------------------> suspended
//	    ^                           |                      |     or the client stays silent           |
//	    +---------------------------+----------------------+------------------------------------------+
//	                            the client decides, or asks for the epoch
//
// A waiting job keeps its share, but need not make progress before it yields to a job with a better claim. An idle
// job has no share and no turn. A suspended one takes no workers, not even free ones. A fed job without
// its next batch waits in the same way, until the client sends one.

const (
	// clientGrace is the least time for which a job waits for its client before it yields to any job.
	clientGrace = 30 * time.Second
	// maxClientSilence is how long a job keeps unsaved work and unwanted workers for a client that does not poll.
	maxClientSilence = 10 * time.Minute
)

// ClientWait describes a supervised or fed job that cannot go on without its client.
type ClientWait struct {
	// Kind is AwaitsCallback, AwaitsBatch or AwaitsStore. If it is empty, a wait with a Step is for a batch.
	Kind CauseKind
	// Epoch is the epoch that needs a decision, from 0.
	Epoch int32
	// Step is the step whose batch is missing or that needs a decision, from 1; or 0 for a decision after an epoch.
	Step int64
	// For is how long the job has waited.
	For time.Duration
	// Silent is the time since the client's last call, or 0 if the client is connected.
	Silent time.Duration
	// NoAttachKey is true if a repeated call would queue another job.
	NoAttachKey bool
}

// Cause returns what the state keeps of the wait.
func (w ClientWait) Cause() Cause {
	c := Cause{Kind: w.Kind, Epoch: w.Epoch, Step: w.Step, ClientLost: w.Silent > 0}
	if c.Kind == "" && c.Step > 0 || c.Kind == AwaitsStore && c.ClientLost {
		c.Kind = AwaitsBatch
	}
	c.Kind = cmp.Or(c.Kind, AwaitsCallback)
	return c
}

// Reason tells users what the job waits for. Clients and coordinators of release 0.8 read it as causeOfOldReason does.
func (w ClientWait) Reason() string {
	const lost = "waiting for its client, which is not connected"

	c := w.Cause()
	place := fmt.Sprint("epoch ", c.Epoch+1)
	if c.Step > 0 {
		place = fmt.Sprint("step ", c.Step)
	}

	remedy := "repeat the call that started the job to attach to it, or cancel the job"
	if w.NoAttachKey && c.Kind == AwaitsBatch {
		remedy = "cancel the job if its program has ended"
	} else if w.NoAttachKey {
		remedy = "cancel and then resume the job to finish it without its callback"
	}

	switch {
	case c.Kind == AwaitsStore:
		return fmt.Sprintf("waiting for room for the batch of %s: the coordinators' blob store is full; `lockstep delete` and `lockstep data remove` free some, "+
			"or the operator can raise --sent-data or free disk space", place)
	case c.Kind == AwaitsBatch && c.ClientLost:
		return fmt.Sprintf("%s, to send the batch of %s: %s", lost, place, remedy)
	case c.Kind == AwaitsBatch:
		return "waiting for its client: the loader has not sent the batch of " + place
	case c.ClientLost:
		return fmt.Sprintf("%s, after %s: %s", lost, place, remedy)
	}
	return fmt.Sprintf("waiting for its client: the callback after %s has not returned", place)
}

// SuspendedForClient reports whether the job gave up its workers while it waited for its client, and still waits.
func (j *Job) SuspendedForClient() bool {
	return j.Phase == Waiting && j.Why().Kind == AwaitsCallback || j.SuspendedForBatch()
}

// SuspendedForBatch reports whether it waits for a batch, and not for a callback.
func (j *Job) SuspendedForBatch() bool {
	kind := j.Why().Kind
	return j.Phase == Waiting && (kind == AwaitsBatch || kind == AwaitsStore)
}

// dropLostClient lets a job go on without its callback if it is suspended for a client that is not connected.
func (j *Job) dropLostClient(c Command) {
	if j.Supervised && !j.Fed && j.Why().ClientLost {
		j.Supervised, j.WithOptimizer = false, false
		j.log(c.At, c.Node, "resumed without its callback")
	}
}

// skip takes a wait for the client out of the measured times of the job's start and steps. Those determine how
// long the job keeps its workers.
func (j *Job) skip(now time.Time, waited time.Duration) {
	postpone := func(t *time.Time) {
		if waited > 0 && !t.IsZero() && t.Before(now) {
			*t = t.Add(min(waited, now.Sub(*t)))
		}
	}

	postpone(&j.Timing.At)
	if j.Timing.At.IsZero() {
		postpone(&j.GenerationAt)
	}
	if j.Turn.Trains.IsZero() {
		postpone(&j.Turn.Began)
	}
}

func (p *planner) waitsForClient(j *Job) bool {
	_, waits := p.clients[j.ID]
	return waits
}

// idle reports whether j has lost its claim to workers by waiting for its client. A running job first waits for about
// as long as it would take to suspend it and to start it again.
func (p *planner) idle(j *Job) bool {
	w, waits := p.clients[j.ID]
	return waits && (j.Phase != Running || w.For >= max(clientGrace, min(2*j.Timing.Startup, maxRest)))
}

// shedsWorkers reports whether j is idle, and should have no workers even if no other job wants them.
func (p *planner) shedsWorkers(j *Job) bool {
	return p.idle(j) && (j.Phase != Running || p.fault(j) != "" || p.clients[j.ID].Silent >= maxClientSilence)
}

// holdForClient suspends an idle job, or keeps it suspended.
func (p *planner) holdForClient(j *Job) {
	reason := p.clients[j.ID].Reason()
	if j.Phase.Holds() && len(j.Members) > 0 {
		p.sound[j.ID] = j.Phase == Running && p.fault(j) == ""
		p.suspend(j, "while "+reason)
		return
	}

	p.keep(j, nil)
	p.hold(j, "", explanation{p.clients[j.ID].Cause(), "suspended, " + reason})
}
