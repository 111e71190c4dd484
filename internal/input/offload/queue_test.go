package offload

import (
	"errors"
	"testing"
)

// work returns an item that is a batch by itself.
func work(run func()) Item { return Item{Local: &Local{Run: run, TextBytes: batchCost}} }

// The first item can only finish while the second runs.
func TestRecordsRunInParallelAndCompleteInOrder(t *testing.T) {
	q := NewQueue(t.Context(), 2)
	defer q.Close()
	second, completed := make(chan struct{}), 0
	for i, run := range []func(){func() { <-second }, func() { close(second) }} {
		if err := q.Add(func([]Result) error {
			if completed++; completed != i+1 {
				t.Errorf("record %d was completed as number %d", i+1, completed)
			}
			return nil
		}, work(run)); err != nil {
			t.Fatal(err)
		}
	}
	if err := q.Flush(); err != nil || completed != 2 || !q.Idle() {
		t.Errorf("%d records completed, error %v", completed, err)
	}
}

func TestFirstErrorEndsTheQueue(t *testing.T) {
	for name, run := range map[string]func(){"of a callback": func() {}, "a panic": func() { panic("bug") }} {
		q, added, calls := NewQueue(t.Context(), 2), 0, 0
		for q.Add(func([]Result) error { calls++; return errors.New("bad record") }, work(run)) == nil {
			added++
		}
		if err := q.Flush(); err == nil || calls > 1 || added > 4 {
			t.Errorf("%s: error %v after %d records were queued and %d completed", name, err, added, calls)
		}
		q.Close()
	}
}

func TestRunnerRefusesBadTasks(t *testing.T) {
	setup, _ := setupOf(nil)
	empty, _ := pack([]Item{{}})
	noTokenizer, _ := pack([]Item{{Text: &Text{Tokenizer: 3}}})
	for i, task := range []Task{{}, {setup, nil}, {setup, []byte("nonsense")}, {setup, empty}, {setup, noTokenizer}} {
		if _, err := new(Runner).Run(t.Context(), task); err == nil {
			t.Errorf("task %d was accepted", i)
		}
	}
}
