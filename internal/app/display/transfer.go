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
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// transfer shows how far a transfer has come: on a terminal in one line, elsewhere now and then.
type transfer struct {
	out      io.Writer
	terminal bool
	counts   bool // of items instead of bytes

	mu        sync.Mutex // guards what follows
	what      string
	passing   bool // what need not be known once it is over
	shown     time.Time
	drawn     bool // whether anything was shown
	done, all int64
	estimate  remaining
}

// NewTransfer returns a Transfer with the label what. Call End after the last update.
func NewTransfer(out io.Writer, what string) *transfer {
	return &transfer{out: out, what: what, terminal: IsTerminal(out), shown: time.Now()}
}

// Of returns a function that shows how far a call has come with some files.
func (t *transfer) Of(files int) client.Progress {
	return func(doing string, done, all int64) {
		t.mu.Lock()
		if what := doing + " " + Plural(files, "file"); what != t.what {
			t.what, t.done, t.passing = what, 0, doing != "sending"
		}
		t.mu.Unlock()
		t.Update(done, all)
	}
}

// Update sets the number of bytes that are done, of all.
func (t *transfer) Update(done, all int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if done < t.done { // from another goroutine, late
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
		if text = t.what; t.done > 0 || t.all > 0 { // a stage may have nothing to count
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

// End shows the last state, if anything was sent.
func (t *transfer) End() {
	switch {
	case t.all == 0 && t.done == 0 && !(t.passing && t.drawn):
	case !t.passing:
		t.show()
		if t.terminal {
			fmt.Fprintln(t.out)
		}
	case t.terminal:
		Erase(t.out)
	}
}

// NewCounter returns a function that shows on out how many items are done. Call end after the last.
func NewCounter(out io.Writer) (show func(doing string, done, total int64), end func()) {
	t := NewTransfer(out, "")
	t.counts, t.passing = true, true
	return func(doing string, done, total int64) {
		if doing == "" {
			return
		}
		t.mu.Lock()
		t.what, t.done = doing, 0 // each split counts from the start
		t.mu.Unlock()
		t.Update(done, total)
	}, t.End
}

// Reading returns a context that shows on out how far this process has read a job's data.
func Reading(ctx context.Context, out io.Writer) (_ context.Context, end func()) {
	show, end := NewCounter(out)
	return reports.With(ctx, show), end
}

// ReadingOnTerminal is showReading that shows nothing unless out is a terminal.
func ReadingOnTerminal(ctx context.Context, out io.Writer) (_ context.Context, end func()) {
	if !IsTerminal(out) {
		out = io.Discard
	}
	return Reading(ctx, out)
}

// Downloads shows the downloads from the hub on out. Call end after the last.
func Downloads(out io.Writer) (d prepare.Downloads, end func()) {
	t, current := NewTransfer(out, ""), ""
	told := map[string]bool{} // a model may be opened more than once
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
			t.passing = total >= 0 && total < 1<<20
		}
		t.Update(done, max(done, total))
	}
	return d, func() { t.End() }
}
