package cluster

import (
	"fmt"
	"strings"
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
	// awaitsClient is part of the reason of every job that waits for its client.
	awaitsClient = "waiting for its client"
	// awaitsLostClient takes its place if the client is silent.
	awaitsLostClient = awaitsClient + ", which is not connected"
	// awaitsBatch is also part of it if a fed job lacks its next batch.
	awaitsBatch = "the batch of step"
)

// ClientWait describes a supervised or fed job that cannot go on without its client.
type ClientWait struct {
	// Epoch is the epoch that needs a decision, from 0.
	Epoch int32
	// Step is the step whose batch is missing, from 1; or 0 if the job waits for a decision.
	Step int64
	// For is how long the job has waited.
	For time.Duration
	// Silent is the time since the client's last call, or 0 if the client is connected.
	Silent time.Duration
	// NoAttachKey is true if a repeated call would queue another job.
	NoAttachKey bool
}

// Reason tells users what the job waits for.
func (w ClientWait) Reason() string {
	if w.Step > 0 && w.Silent == 0 {
		return fmt.Sprintf("%s: the loader has not sent %s %d", awaitsClient, awaitsBatch, w.Step)
	}
	if w.Step > 0 && w.NoAttachKey {
		return fmt.Sprintf("%s, to send %s %d: cancel the job if its program has ended", awaitsLostClient, awaitsBatch, w.Step)
	}
	if w.Step > 0 {
		return fmt.Sprintf("%s, to send %s %d: repeat the call that started the job to attach to it, or cancel the job", awaitsLostClient, awaitsBatch, w.Step)
	}

	if w.Silent == 0 {
		return fmt.Sprintf("%s: the callback after epoch %d has not returned", awaitsClient, w.Epoch+1)
	}
	if w.NoAttachKey {
		return fmt.Sprintf("%s, after epoch %d: cancel and then resume the job to finish it without its callback", awaitsLostClient, w.Epoch+1)
	}
	return fmt.Sprintf("%s, after epoch %d: repeat the call that started the job to attach to it, or cancel the job", awaitsLostClient, w.Epoch+1)
}

// SuspendedForClient reports whether the job gave up its workers while it waited for its client, and still waits.
func (j *Job) SuspendedForClient() bool {
	return j.Phase == Waiting && strings.Contains(j.Reason, awaitsClient)
}

// SuspendedForBatch reports whether it waits for a batch, and not for a callback.
func (j *Job) SuspendedForBatch() bool {
	return j.SuspendedForClient() && strings.Contains(j.Reason, awaitsBatch)
}

// dropLostClient lets a job go on without its callback if it is suspended for a client that is not connected.
func (j *Job) dropLostClient(c Command) {
	if j.Supervised && !j.Fed && strings.Contains(j.Reason, awaitsLostClient) {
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
	p.hold(j, "", "suspended, "+reason)
}
