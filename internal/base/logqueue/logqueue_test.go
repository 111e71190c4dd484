package logqueue

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// sink blocks until open is closed, and fails while err is set.
type sink struct {
	open  chan struct{}
	delay time.Duration // of each write
	err   error
	text  strings.Builder
}

func (s *sink) Write(p []byte) (int, error) {
	<-s.open
	time.Sleep(s.delay)
	if s.err != nil {
		return 0, s.err
	}
	return s.text.Write(p)
}

func TestBlockedOutputLosesTheOldestLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const width, dropped = 1024, 7
		out := &sink{open: make(chan struct{})}
		w := New(out)
		fmt.Fprintln(w, "first")
		synctest.Wait()

		want := append([]byte("first\n"), plainNotice(dropped)...)
		for i := range dropped + maxBytes/width {
			line := fmt.Sprintf("%*d\n", width-1, i)
			fmt.Fprint(w, line)
			if i >= dropped {
				want = append(want, line...)
			}
		}

		close(out.open)
		w.Flush()
		if got := out.text.String(); got != string(want) || w.Dropped() != dropped {
			t.Errorf("dropped %d lines, and wrote %d of %d bytes: %.100q", w.Dropped(), len(got), len(want), got)
		}
	})
}

func TestFailedWritesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &sink{open: make(chan struct{}), err: io.ErrClosedPipe}
		close(out.open)
		w := New(out)
		fmt.Fprint(w, "a\nb\n")
		fmt.Fprint(w, "c\n")
		w.Flush()

		out.err = nil
		fmt.Fprint(w, "d\n")
		fmt.Fprint(w, "e\n")
		w.Flush()
		if got, want := out.text.String(), string(plainNotice(3))+"d\ne\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestSlowOutputGetsTheLastLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &sink{open: make(chan struct{}), delay: 10 * time.Millisecond}
		close(out.open)
		w := New(out)
		for i := range 1000 {
			fmt.Fprintf(w, "%100d\n", i)
		}
		fmt.Fprintln(w, "why it ended")
		w.Flush()

		got := out.text.String()
		if !strings.HasSuffix(got, "why it ended\n") || !strings.Contains(got, string(plainNotice(w.Dropped()))) {
			t.Errorf("the last line or the notice is missing: %q", strings.Fields(got))
		}
	})
}

func TestFlushGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &sink{open: make(chan struct{})}
		defer close(out.open)
		w := New(out)
		fmt.Fprintln(w, "line")

		began := time.Now()
		w.Flush()
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("it has waited %s", took)
		}
	})
}
