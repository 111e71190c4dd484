package offload

import (
	"context"
	"errors"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/lockstep-ml/lockstep/internal/base/child"
)

func TestMain(m *testing.M) {
	if child.Is() {
		os.Exit(child.Serve(Handler()))
	}
	goleak.VerifyTestMain(m)
}

func hostWith(t *testing.T, memory int64) *Host {
	program, err := child.Program()
	if err != nil {
		t.Fatal(err)
	}
	return NewHost(child.Config{Program: program, Memory: memory}, 2, journalWith(t, 1<<20))
}

// A bad task fails by itself, and the child goes on with the next.
func TestHostAnswersEveryTask(t *testing.T) {
	setup, _ := setupOf(nil)
	input, _ := pack([]Item{})
	ctx, cancel := context.WithCancel(t.Context())
	inputs, results, ended := make(chan Numbered), make(chan Numbered, 1), make(chan error, 1)
	go func() {
		ended <- hostWith(t, 1<<30).Serve(ctx, setup, inputs, func(r Numbered) error { results <- r; return nil })
	}()
	inputs <- Numbered{ID: 1, Data: []byte("not a task")}
	if got := <-results; got.ID != 1 || got.Data != nil {
		t.Errorf("a bad task gives %v", got)
	}
	inputs <- Numbered{ID: 2, Data: input}
	got := <-results
	if _, err := UnpackResults(got.Data); got.ID != 2 || err != nil {
		t.Errorf("the next task gives %v", got)
	}
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestHostSurvivesItsChild(t *testing.T) {
	err := hostWith(t, 1<<10).Serve(t.Context(), nil, nil, nil)
	if f, ok := errors.AsType[*child.Failure](err); !ok || !errors.Is(f.Cause, child.ErrMemory) {
		t.Error(err)
	}
}
