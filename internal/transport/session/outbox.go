package session

import (
	"slices"
	"sync"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// outboxNotes is the number of notes that may wait for a coordinator. Beyond it, the oldest
// is dropped.
const outboxNotes = 256

// Outbox holds messages for the coordinator, even while there is none. There are two kinds:
//
//	note  sent once; lost if the coordinator dies before it has committed the note
//	fact  sent again in every session until it is replaced or forgotten, because there are
//	      no acknowledgements and a leader may fail before it has committed the fact
//
// Each fact has a subject: a job and a topic. A new fact replaces the old one with the same
// subject.
type Outbox struct {
	wake chan struct{} // wakes the sender; has room for one

	mu      sync.Mutex // guards what follows
	entries []entry
	notes   int
	session uint64
}

type entry struct {
	fact    bool
	subject subject
	message *pb.ConnectRequest
	sent    uint64 // the last session in which a fact was sent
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

// TopicUnderflow is the topic of the warning that gradients underflow. It concerns the model, so
// the job keeps it after it has ended.
const TopicUnderflow = "summing gradients"

// Fact queues a message that is sent in every session. It replaces any older fact with the
// same subject.
func (o *Outbox) Fact(job, topic string, m *pb.ConnectRequest) {
	s := subject{job, topic}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.dropLocked(func(e entry) bool { return e.fact && e.subject == s }, 1)
	o.entries = append(o.entries, entry{fact: true, subject: s, message: m})
	o.notify()
}

// Forget drops the facts about a job, or only those on the given topics if there are any.
func (o *Outbox) Forget(job string, topics ...string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.dropLocked(func(e entry) bool {
		return e.fact && e.subject.job == job && (len(topics) == 0 || slices.Contains(topics, e.subject.topic))
	}, len(o.entries))
}

// Begin starts a session, in which every fact must be sent again.
func (o *Outbox) Begin() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.session++
	o.notify()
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
