package session

import (
	"slices"
	"sync"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// outboxNotes is the maximum number of send-once messages (notes) that an Outbox queues. When it is full, the oldest
// note is dropped.
const outboxNotes = 256

// Outbox queues a worker's messages for the coordinator, even while the worker is disconnected. There are two kinds of
// messages:
//
//   - A note is sent once. It is lost if the coordinator fails before committing it.
//   - A fact is sent again in every session, until it is replaced or forgotten. Messages are not
//     acknowledged, so this is how a fact survives a leader that fails before committing it.
//
// Each fact has a subject, which consists of a job and a topic. A new fact replaces the old one with the same subject.
// A fact that is queued with [Outbox.SessionFact] is forgotten when the next session begins.
type Outbox struct {
	wake chan struct{} // wake notifies the sending goroutine of new messages. Its capacity is 1.

	mu      sync.Mutex // mu guards the fields below.
	entries []entry
	notes   int
	session uint64
}

type entry struct {
	fact bool
	// expires is true for a fact that holds only until the next session begins.
	expires bool
	subject subject
	message *pb.ConnectRequest
	// sent is the number of the last coordinator session in which this message was sent. It applies to messages that
	// are repeated in every session (facts).
	sent uint64
}

type subject struct{ job, topic string }

// NewOutbox returns an empty outbox.
func NewOutbox() *Outbox {
	return &Outbox{wake: make(chan struct{}, 1)}
}

// Note queues a message that is sent once.
func (o *Outbox) Note(m *pb.ConnectRequest) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.notes == outboxNotes {
		o.dropLocked(func(e entry) bool { return !e.fact }, 1)
	}
	o.notes++
	o.entries = append(o.entries, entry{message: m})
	o.notify()
}

// TopicUnderflow is the topic of the warning about gradient underflow. This warning concerns the trained model, so it
// stays on the job even after the job has ended.
const TopicUnderflow = "summing gradients"

// Fact queues a message that is sent again after every reconnection. It replaces any earlier message that Fact has
// queued for the same job and topic.
func (o *Outbox) Fact(job, topic string, m *pb.ConnectRequest) {
	o.replace(entry{fact: true, subject: subject{job, topic}, message: m})
}

// SessionFact is like [Outbox.Fact], but the message is sent only in the current session. Use it for a measurement
// that the next leader should not trust, because the failure that ends the session can also distort the measurement.
func (o *Outbox) SessionFact(job, topic string, m *pb.ConnectRequest) {
	o.replace(entry{fact: true, expires: true, subject: subject{job, topic}, message: m})
}

// replace queues a fact in place of any earlier one with the same subject.
func (o *Outbox) replace(fact entry) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.dropLocked(func(e entry) bool { return e.fact && e.subject == fact.subject }, 1)
	o.entries = append(o.entries, fact)
	o.notify()
}

// Forget stops resending the messages that [Outbox.Fact] has queued for a job. If topics are given, it drops only the
// messages on those topics.
func (o *Outbox) Forget(job string, topics ...string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.dropLocked(func(e entry) bool {
		return e.fact && e.subject.job == job && (len(topics) == 0 || slices.Contains(topics, e.subject.topic))
	}, len(o.entries))
}

// Begin marks the start of a new session with a coordinator, so that all messages from [Outbox.Fact] are sent again.
func (o *Outbox) Begin() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.dropLocked(func(e entry) bool { return e.expires }, len(o.entries))
	o.session++
	o.notify()
}

// Begun reports whether any session with a coordinator has begun.
func (o *Outbox) Begun() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.session > 0
}

// Next returns the next message to send, or nil if there is none.
func (o *Outbox) Next() *pb.ConnectRequest {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range o.entries {
		e := &o.entries[i]
		if !e.fact {
			m := e.message
			o.entries = append(o.entries[:i], o.entries[i+1:]...)
			o.notes--
			return m
		}
		if e.sent != o.session {
			e.sent = o.session
			return e.message
		}
	}
	return nil
}

// dropLocked removes up to n entries that match, oldest first.
func (o *Outbox) dropLocked(match func(entry) bool, n int) {
	kept := o.entries[:0]
	for _, e := range o.entries {
		if n > 0 && match(e) {
			n--
			if !e.fact {
				o.notes--
			}
			continue
		}
		kept = append(kept, e)
	}
	clear(o.entries[len(kept):])
	o.entries = kept
}

// notify wakes the sender.
func (o *Outbox) notify() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}
