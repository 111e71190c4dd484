package display

import (
	"context"
	"fmt"
	"io"
	"path"
	"sync"
	"time"
	"unicode/utf8"

	reports "github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// transfer shows the progress of an upload, a download or a similar long task. On a terminal it redraws a single line.
// Elsewhere it prints a new line every few seconds.
type transfer struct {
	out      io.Writer
	terminal bool
	counts   bool // counts is true if progress is measured in items instead of bytes.

	mu        sync.Mutex // mu guards the fields below.
	what      string
	temporary bool // temporary is true if the progress line is erased at the end instead of being kept.
	shown     time.Time
	drawn     bool // drawn is true once any progress has been shown.
	done, all int64
	estimate  remaining
}

// NewTransfer returns a progress display with the given label. Call End after the last update.
func NewTransfer(out io.Writer, what string) *transfer {
	return &transfer{out: out, what: what, terminal: IsTerminal(out), shown: time.Now()}
}

// Of returns a progress callback for a client call that processes the given number of files.
func (t *transfer) Of(files int) client.Progress {
	return func(doing string, done, all int64) {
		t.mu.Lock()
		if what := doing + " " + Plural(files, "file"); what != t.what {
			t.what, t.done, t.temporary = what, 0, doing != "sending"
		}
		t.mu.Unlock()
		t.Update(done, all)
	}
}

// Update records the number of completed bytes and the total, and shows them unless the previous update was too recent.
func (t *transfer) Update(done, all int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if done < t.done { // Ignore a stale update that arrives late from another goroutine.
		return
	}
	t.done, t.all = done, all
	t.estimate.update(time.Now(), t.what, done, all)
	every := LineEvery
	if t.terminal {
		every = BarEvery
	}
	if time.Since(t.shown) >= every {
		t.show()
	}
}

func (t *transfer) show() {
	t.shown, t.drawn = time.Now(), true
	text := fmt.Sprintf("%s: %s of %s", t.what, blobstore.Bytes(t.done), blobstore.Bytes(t.all))
	if t.counts {
		text = t.what
		if t.done > 0 || t.all > 0 { // Some stages have nothing to count, and show only their label.
			text += ": " + Thousands(t.done)
		}
		if t.all > 0 {
			text += " of " + Thousands(t.all)
		}
	}
	if left := t.estimate.left(); left > 0 {
		text += ", " + left.String() + " left"
	}
	if t.terminal {
		width := TerminalWidth(t.out)
		if room := width - 1 - utf8.RuneCountInString(text) - len(Gap); room >= MinBarWidth && t.all > 0 {
			text = Bar(min(float64(t.done)/float64(t.all), 1), min(room, MaxBarWidth)) + Gap + text
		}
		Redraw(t.out, text, width)
		return
	}
	fmt.Fprintln(t.out, OneLine(text))
}

// End finishes the display. A transfer that had any data leaves its final state on the screen. A temporary progress
// line, such as a counter's, is erased instead.
func (t *transfer) End() {
	switch {
	case t.all == 0 && t.done == 0 && !(t.temporary && t.drawn):
	case !t.temporary:
		t.show()
		if t.terminal {
			fmt.Fprintln(t.out)
		}
	case t.terminal:
		Erase(t.out)
	}
}

// NewCounter returns two functions. The first displays how many items have been processed, and the second must be
// called after the last item.
func NewCounter(out io.Writer) (show func(doing string, done, total int64), end func()) {
	t := NewTransfer(out, "")
	t.counts, t.temporary = true, true
	return func(doing string, done, total int64) {
		if doing == "" {
			return
		}
		t.mu.Lock()
		// Reset the count, because each split of a dataset counts from zero and Update ignores a count that goes down.
		t.what, t.done = doing, 0
		t.mu.Unlock()
		t.Update(done, total)
	}, t.End
}

// Reading returns a context that displays progress while this process reads a job's data. Call end when reading has
// finished.
func Reading(ctx context.Context, out io.Writer) (_ context.Context, end func()) {
	show, end := NewCounter(out)
	return reports.With(ctx, show), end
}

// ReadingOnTerminal shows the progress of reading a job's data, like [Reading], but only if the writer is a terminal.
func ReadingOnTerminal(ctx context.Context, out io.Writer) (_ context.Context, end func()) {
	if !IsTerminal(out) {
		out = io.Discard
	}
	return Reading(ctx, out)
}

// Downloads returns callbacks that display the progress of downloads from the model hub. Call end after the last
// download.
func Downloads(out io.Writer) (d prepare.Downloads, end func()) {
	t, current := NewTransfer(out, ""), ""
	told := map[string]bool{} // Print each notice only once, even if the same model is opened several times.
	d.Notice = func(text string) {
		if !told[text] {
			fmt.Fprintln(out, "lockstep:", text)
		}
		told[text] = true
	}
	d.Progress = func(file string, done, total int64) {
		if what := "downloading " + path.Base(file); file != current {
			t.End()
			t, current = NewTransfer(out, what), file
			t.temporary = total >= 0 && total < 1<<20
		}
		t.Update(done, max(done, total))
	}
	return d, func() { t.End() }
}
