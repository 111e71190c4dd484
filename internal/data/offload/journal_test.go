package offload

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

func journalWith(t *testing.T, limit int64) *Journal {
	budget := &cachebudget.Budget{Dir: t.TempDir(), Limit: limit}
	j := NewJournal(datacache.Dir(budget.Dir), budget)
	budget.Files = j.Cached
	t.Cleanup(j.Clear)
	return j
}

func TestJournalIsBoundedAndChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := journalWith(t, 20)
		j.begin()
		for tag := range Tag(3) {
			j.put(taskKey{tag: tag}, []byte("four"))
		}
		if _, err := j.file.WriteAt([]byte("s"), 0); err != nil {
			t.Fatal(err)
		}
		for tag, want := range []string{"", "four", ""} { // damaged, kept, beyond the limit
			if got := j.get(taskKey{tag: Tag(tag)}); string(got) != want {
				t.Errorf("task %d: got %q, want %q", tag, got, want)
			}
		}

		time.Sleep(journalTime + time.Second)
		if j.Cached() != nil || j.begin() != nil {
			t.Error("the journal has not expired")
		}
	})
}

func TestNextLeaderGetsKeptResults(t *testing.T) {
	host := hostWith(t, 1<<30)
	setup, _ := setupOf(nil)
	input, _ := pack([]Item{})
	call := func(setup []byte) (tags map[Tag]bool, output []byte) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		inputs := make(chan Numbered, 1)
		inputs <- Numbered{ID: 1, Data: input}
		_ = host.Serve(ctx, setup, inputs, func(r Numbered) error { // it ends by cancel
			if r.ID == 0 {
				tags = ParseTags(r.Data)
			} else {
				output = r.Data
				cancel()
			}
			return nil
		})
		return tags, output
	}

	_, want := call(setup)
	tags, got := call(setup)
	if !tags[TagOf(input)] || want == nil || !bytes.Equal(got, want) || host.journal.size != int64(len(want)) {
		t.Errorf("the tags are %v, and the journal has %d bytes for a result of %d", tags, host.journal.size, len(want))
	}
	if _, got := call([]byte("another setup")); got != nil {
		t.Error("the result of another setup was returned")
	}

	host.Forget()
	host.journal.put(taskKey{}, want) // a task that was still running
	if tags, _ := call(setup); len(tags) > 0 {
		t.Errorf("%d results were kept after one was wrong", len(tags))
	}
}
