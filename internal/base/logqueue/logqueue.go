// Package logqueue keeps a process from waiting for its log, as behind a stalled collector or a paused terminal.
//
// Writes go into a bounded queue, which a goroutine empties. When the queue is full, the oldest lines are dropped, because
// the last ones say why a process has ended. A notice with their number takes their place.
package logqueue

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// maxBytes bounds the queue. That is several thousand lines.
	maxBytes = 1 << 20
	// tailBytes is what Flush keeps for an output that is too slow for the whole queue.
	tailBytes = 4 << 10
	// Flush counts polls instead of reading the clock, so a process that is starved of CPU time gets longer.
	flushPolls = 500
	pollEvery  = 2 * time.Millisecond
)

// Writer is a writer that neither blocks nor fails. It is safe for concurrent use.
type Writer struct {
	out io.Writer

	mu       sync.Mutex // guards what follows
	notice   func(lines int64) []byte
	queue    [][]byte
	size     int   // bytes in queue
	draining bool  // the goroutine runs
	dropped  int64 // lines
	noticed  int64 // the part of dropped that notices have reported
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

// Flush waits until all is written, but only for about two seconds. Halfway it skips to the last lines.
func (w *Writer) Flush() {
	w.awaitDrain()

	w.mu.Lock()
	w.trimLocked(tailBytes)
	w.mu.Unlock()

	w.awaitDrain()
}

// awaitDrain waits until all is written, or for about a second.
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

// trimLocked drops the oldest entries until the rest fits into limit bytes. The newest always stays.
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
