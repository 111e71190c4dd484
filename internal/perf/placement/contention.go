package placement

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

const (
	// ContendedWait is the fraction of the time that a worker's threads must wait for a CPU before its cores count as
	// shared or busy. One competing thread on two cores causes a wait of a third.
	ContendedWait = 0.25
	// sharingNoise is the largest ratio between the throughputs of two equal workers that is put down to their sharing
	// of cores. Of three threads on two cores, one runs twice as fast as the others.
	sharingNoise = 3
)

// Cores describes the logical CPUs on which a worker runs. It is zero if the worker does not report them.
type Cores struct {
	// Set is the same for all workers that run on the same CPUs of the same machine.
	Set   string
	Count int
	// Wait is the fraction of the time for which the worker's threads are ready to run but wait for a CPU.
	Wait float64
}

// CoresOf converts a worker's report of its machine, its CPUs and its wait.
func CoresOf(machine string, cpus []int32, wait float64) Cores {
	if machine == "" {
		return Cores{}
	}
	return Cores{Set: fmt.Sprint(machine, cpus), Count: len(cpus), Wait: wait}
}

// Contention explains that some of a job's workers wait for a CPU, and what to do about it. It returns "" if none of
// them waits long. The result shared is true if the workers compete with each other, rather than with other programs.
func Contention(ring []Worker) (why string, shared bool) {
	var worst Worker
	var busy []string
	for _, w := range ring {
		if w.Cores.Wait >= ContendedWait {
			busy = append(busy, w.ID)
		}
		if w.Cores.Wait > worst.Cores.Wait {
			worst = w
		}
	}
	if len(busy) == 0 {
		return "", false
	}

	neighbors := filter(ring, func(w Worker) bool { return w.Cores.Set == worst.Cores.Set })
	threads := 0
	for _, w := range neighbors {
		threads += w.Threads
	}
	waits := fmt.Sprintf("wait for a CPU up to %.0f%% of the time", 100*worst.Cores.Wait)
	if len(busy) > 1 {
		waits += " (" + worst.ID + " the longest)"
	}
	if len(neighbors) > 1 && threads > worst.Cores.Count {
		advice := "run fewer workers there"
		if threads > len(neighbors) {
			advice += ", or lower their --threads"
		}
		return fmt.Sprintf("shared cores: %s run %d threads on the same %d-core machine, and %s; %s",
			suggest.Shortened(slices.Sorted(slices.Values(ids(neighbors)))), threads, worst.Cores.Count, waits, advice), true
	}
	return fmt.Sprintf("busy cores: the threads of %s %s; check which other programs or workers run there, and any CPU quota",
		suggest.Shortened(busy), waits), false
}

// EvenOutSharedCores gives workers that compete for the same cores their mean throughput per thread.
//
// The operating system favors one such worker for some seconds, and then another. Taken at face value, the measurements
// would make each worker the straggler in turn, and the job would keep moving lanes without getting faster. A worker
// that is far slower than its neighbors keeps its own throughput, because sharing does not explain that.
func EvenOutSharedCores(workers []Worker) {
	sets := map[string][]*Worker{}
	for i, w := range workers {
		if w.Cores.Set != "" && w.Pace > 0 && w.Threads > 0 {
			sets[w.Cores.Set] = append(sets[w.Cores.Set], &workers[i])
		}
	}

	for _, set := range sets {
		var fastest, wait float64
		for _, w := range set {
			fastest, wait = max(fastest, w.Pace/float64(w.Threads)), max(wait, w.Cores.Wait)
		}
		set = slices.DeleteFunc(set, func(w *Worker) bool { return sharingNoise*w.Pace/float64(w.Threads) < fastest })
		if wait < ContendedWait || len(set) < 2 {
			continue
		}

		var pace, threads float64
		for _, w := range set {
			pace, threads = pace+w.Pace, threads+float64(w.Threads)
		}
		for _, w := range set {
			w.Pace = pace / threads * float64(w.Threads)
		}
	}
}
