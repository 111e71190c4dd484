// Package logqueue keeps a process from blocking on its log output, for example when a log collector stalls or a
// terminal is paused.
//
// Writes go into a bounded queue, which a goroutine drains. When the queue is full, the oldest lines are dropped,
// because the newest lines explain why a process has exited. A notice with the number of dropped lines is written in
// their place.
package logqueue

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// maxBytes is the capacity of the queue, which is enough for several thousand log lines.
	maxBytes = 1 << 20
	// tailBytes is the amount of recent output that Flush keeps if the destination is too slow to take the whole queue.
	tailBytes = 4 << 10
	// flushPolls is how many times Flush checks whether the queue is empty before it gives up waiting. Flush waits
	// twice: for the whole queue, and then for its most recent lines. Counting polls instead of reading the clock gives
	// more time to a process that is starved of CPU.
	flushPolls = 500
	pollEvery  = 2 * time.Millisecond
)

// Writer is a writer that neither blocks nor fails. It is safe for concurrent use.
type Writer struct {
	out io.Writer

	mu       sync.Mutex // guards the fields below
	notice   func(lines int64) []byte
	queue    [][]byte
	size     int   // bytes in queue
	draining bool  // whether the drain goroutine is running
	dropped  int64 // total number of dropped lines
	noticed  int64 // number of dropped lines that a notice has already reported
}

// New returns a queue in front of out. Call Flush before the process exits.
func New(out io.Writer) *Writer { return &Writer{out: out, notice: plainNotice} }

func plainNotice(lines int64) []byte {
	return fmt.Appendf(nil, "lockstep: warning: lines were dropped, because this output was blocked: %d\n", lines)
}

// SetNotice replaces the function that formats the notice about dropped lines.
func (w *Writer) SetNotice(format func(lines int64) []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.notice = format
}

// Unwrap returns the writer behind the queue.
func (w *Writer) Unwrap() io.Writer { return w.out }

// Dropped returns the number of lines that did not fit into the queue, or whose write has failed.
func (w *Writer) Dropped() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dropped
}

// Write queues a copy of p, which is written or dropped as a whole.
func (w *Writer) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.queue = append(w.queue, bytes.Clone(p))
	w.size += len(p)
	w.trimLocked(maxBytes)

	if !w.draining {
		w.draining = true
		go w.drain()
	}
	return len(p), nil
}

// Flush waits until the queue has been written, for at most about two seconds. After the first second it drops all but
// the most recent lines.
func (w *Writer) Flush() {
	w.awaitDrain()

	w.mu.Lock()
	w.trimLocked(tailBytes)
	w.mu.Unlock()

	w.awaitDrain()
}

// awaitDrain waits until the queue has been written, for at most about a second.
func (w *Writer) awaitDrain() {
	for range flushPolls {
		w.mu.Lock()
		draining := w.draining
		w.mu.Unlock()
		if !draining {
			return
		}
		time.Sleep(pollEvery)
	}
}

// drain writes until the queue is empty. A write cannot be interrupted, so nothing waits for this goroutine.
func (w *Writer) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.queue) > 0 {
		entry := w.popLocked()
		text, gap := entry, w.dropped-w.noticed
		if gap > 0 {
			text = append(w.notice(gap), entry...)
		}

		w.mu.Unlock()
		_, err := w.out.Write(text)
		w.mu.Lock()

		if err != nil {
			w.dropped += countLines(entry)
		} else {
			w.noticed += gap
		}
	}
	w.draining = false
}

// trimLocked drops the oldest entries until the queue holds at most limit bytes. The newest entry is never dropped.
func (w *Writer) trimLocked(limit int) {
	for len(w.queue) > 1 && w.size > limit {
		w.dropped += countLines(w.popLocked())
	}
}

func (w *Writer) popLocked() []byte {
	entry := w.queue[0]
	w.queue[0] = nil
	w.queue = w.queue[1:]
	w.size -= len(entry)
	return entry
}

func countLines(entry []byte) int64 { return int64(max(bytes.Count(entry, []byte("\n")), 1)) }
