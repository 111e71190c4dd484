package nn

import (
	"os"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// maxThreads is at least the number of threads that any test asks for.
const maxThreads = 8

// TestMain gives engines a goroutine for each thread, even on a machine with fewer CPUs.
func TestMain(m *testing.M) {
	tier.RelaxGC()
	procs := max(runtime.GOMAXPROCS(0), maxThreads)
	if err := os.Setenv("GOMAXPROCS", strconv.Itoa(procs)); err != nil {
		panic(err)
	}
	runtime.GOMAXPROCS(procs)
	m.Run()
}

// barrier has tasks that wait until all have begun.
type barrier struct {
	begun, late atomic.Int32
	deadline    time.Time
}

func (b *barrier) Run(*tensor.Engine, int) {
	for b.begun.Add(1); b.begun.Load() < maxThreads; time.Sleep(time.Millisecond) {
		if time.Now().After(b.deadline) {
			b.late.Add(1)
			return
		}
	}
}

func TestEveryThreadHasAGoroutine(t *testing.T) {
	b := &barrier{deadline: time.Now().Add(30 * time.Second)}
	if newEngineOf(t, tensor.Config{Threads: maxThreads}).Parallel(b, maxThreads, 1<<40); b.late.Load() > 0 {
		t.Errorf("%d tasks do not run at the same time", maxThreads)
	}
}
