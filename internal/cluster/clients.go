package cluster

import (
	"cmp"
	"fmt"
	"time"
)

// This file schedules jobs that are waiting for their client, the user's program, to return from a callback.
//
//	          a callback lasts             clientGrace          another job can use its workers,
//	training ------------------> waiting --------------> idle ----------------------------------> suspended
//	    ^                           |                      |     or the client stays silent           |
//	    +---------------------------+----------------------+------------------------------------------+
//	                            the client decides, or asks for the epoch
//
// A waiting job keeps its fair share of the workers. Unlike a job that is training, however, it can lose them to a job
// with a better claim without having made progress first. An idle job has no share and no time slice. A suspended job
// gets no workers, not even free ones.
//
// A job whose client sends the batches (a fed job) goes through the same stages while it waits for its next batch.

const (
	// clientGrace is the minimum time for which a job that waits for its client keeps its claim to its workers. After
	// that, any other job may take them.
	clientGrace = 30 * time.Second
	// maxClientSilence is how long a job keeps its workers for a client that has stopped polling, if no other job needs
	// them. After that, the job saves a checkpoint and frees the workers.
	maxClientSilence = 10 * time.Minute
)

// ClientWait describes a job that cannot continue until its client, the user's program, returns from a callback or
// sends the next batch.
type ClientWait struct {
	// Kind is AwaitsCallback, AwaitsBatch or AwaitsStore. An empty Kind means AwaitsBatch if Step is set, and
	// AwaitsCallback otherwise.
	Kind CauseKind
	// Epoch is the epoch, counted from 0, for which the job awaits the client's callback.
	Epoch int32
	// Step is the step, counted from 1, whose batch is missing or whose callback has not returned. It is 0 for the
	// callback at the end of an epoch.
	Step int64
	// For is how long the job has waited.
	For time.Duration
	// Silent is the time since the client's last request, or 0 if the client is connected.
	Silent time.Duration
	// NoAttachKey is true if the job was submitted without the key that lets a new client take it over. Repeating the
	// request would then queue another job.
	NoAttachKey bool
}

// Cause returns the machine-readable reason for the wait, which is the part of w that the replicated state records.
func (w ClientWait) Cause() Cause {
	c := Cause{Kind: w.Kind, Epoch: w.Epoch, Step: w.Step, ClientLost: w.Silent > 0}
	if c.Kind == "" && c.Step > 0 || c.Kind == AwaitsStore && c.ClientLost {
		c.Kind = AwaitsBatch
	}
	c.Kind = cmp.Or(c.Kind, AwaitsCallback)
	return c
}

// Reason returns a message for users about what the job is waiting for. A cluster that still writes an old
// version of the log stores only this message, and causeOfOldReason parses it, so its wording matters.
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

// SuspendedForClient reports whether the job gave up its workers while waiting for its client, and is still waiting for
// the client.
func (j *Job) SuspendedForClient() bool {
	return j.Phase == Waiting && j.Why().Kind == AwaitsCallback || j.SuspendedForBatch()
}

// SuspendedForBatch reports whether the job gave up its workers while waiting for its client to send a batch, rather
// than for a callback to return.
func (j *Job) SuspendedForBatch() bool {
	kind := j.Why().Kind
	return j.Phase == Waiting && (kind == AwaitsBatch || kind == AwaitsStore)
}

// dropLostClient lets a job continue without callbacks if it is suspended because its client has disconnected. A job
// whose client sends the batches is left unchanged.
func (j *Job) dropLostClient(c Command) {
	if j.Supervised && !j.Fed && j.Why().ClientLost {
		j.Supervised, j.WithOptimizer = false, false
		j.log(c.At, c.Node, "resumed without its callback")
	}
}

// excludeClientWait subtracts the time that a job spent waiting for its client program from the job's measured startup
// time and step time. It does so by moving the start of each measurement forward. The scheduler uses these measurements
// to decide how long the job keeps its workers, so waiting must not inflate them.
func (j *Job) excludeClientWait(now time.Time, waited time.Duration) {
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

// idle reports whether a job has waited so long for its client program that other jobs may take its workers. A running
// job becomes idle after about the time that suspending and restarting it would take.
func (p *planner) idle(j *Job) bool {
	w, waits := p.clients[j.ID]
	return waits && (j.Phase != Running || w.For >= max(clientGrace, min(2*j.Timing.Startup, maxRest)))
}

// shedsWorkers reports whether a job should be without workers even if no other job needs them. This applies only to a
// job that has waited too long for its client (see idle). In addition, the job must not be running, its ring must be
// broken, or its client must have been silent for maxClientSilence.
func (p *planner) shedsWorkers(j *Job) bool {
	return p.idle(j) && (j.Phase != Running || p.fault(j) != "" || p.clients[j.ID].Silent >= maxClientSilence)
}

// holdForClient suspends a job that has waited too long for its client, or keeps the job suspended.
func (p *planner) holdForClient(j *Job) {
	reason := p.clients[j.ID].Reason()
	if j.Phase.Holds() && len(j.Members) > 0 {
		p.intactIDs[j.ID] = j.Phase == Running && p.fault(j) == ""
		p.suspend(j, "while "+reason)
		return
	}

	p.keep(j, nil)
	p.hold(j, "", explanation{p.clients[j.ID].Cause(), "suspended, " + reason})
}
