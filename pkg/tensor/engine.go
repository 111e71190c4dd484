package tensor

import (
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// Config chooses how an Engine computes. It never changes a result.
type Config struct {
	// ISA is the instruction set: one of ISAs, or "" for the best one.
	ISA string
	// Threads is the number of goroutines that one operation may use. 0 means one per core, within
	// GOMAXPROCS and CPU quotas; SMT siblings and efficiency cores that would not help are left out.
	Threads int
}

// Engine runs the operations. Only one goroutine at a time may call its methods. Shapes
// that do not match are programming errors: methods check them first and panic with a
// message that names the operation.
type Engine struct {
	k       *kernels
	threads int // that operations are cut for; a performance core beside efficiency cores counts several times
	extra   int // what that adds to threads
	pool    *pool

	// The state of the current operation, kept here so that no operation allocates.
	product     product
	laneProduct laneProduct
	laneBlocks  laneBlocks
	addLane     addLane
	batchJob    batchJob
	tasksJob    tasksJob
	scratch     []float32 // see Scratch
	lane        []float32 // the gradient of one lane
	zeros       zeroBuffer
	roundTable  []uint32 // see Rounding
	topsJob     topsJob
	gatherJob   gatherJob
	scatterJob  scatterJob
	copyJob     copyJob
	panelJob    panelJob
	spare       []float32
	eachJob     eachJob
	rowJob      rowJob
	maskJob     maskJob
	poolJob     poolJob
	normJob     normJob
	cellJob     cellJob
	columnJob   columnJob
	int8        int8Jobs
	mixed       mixedJobs
	outliers    outlierJobs
	windowJob   windowJob
	pixelJob    pixelJob
	convJobs
	transposed []float32 // weights, for the input gradient
	filters    []float32 // weights and bias, for vectors across channels
	plans      map[Conv]*convPlan
}

// ISAs lists the instruction sets that this machine can run, slowest first.
func ISAs() []string {
	var names []string
	for _, k := range available() {
		names = append(names, k.name)
	}
	return names
}

// New returns an engine. It fails if the machine lacks the instruction set.
func New(c Config) (*Engine, error) {
	if c.Threads < 0 {
		return nil, fmt.Errorf("tensor: %d threads; use 0 for one per core", c.Threads)
	}
	if c.Threads == 0 {
		c.Threads = machine.Threads()
	}
	all := available()
	k := all[len(all)-1]
	if c.ISA != "" {
		k = nil
		for _, other := range all {
			if other.name == c.ISA {
				k = other
			}
		}
		if k == nil {
			return nil, fmt.Errorf("tensor: this machine cannot run the instruction set %q; it can run %s", c.ISA, strings.Join(ISAs(), ", "))
		}
	}
	amxOf(k.name).install(k.int8)

	e := newEngine(k, c.Threads)
	e.cutFor(machine.Parts(e.threads))
	return e, nil
}

// cutFor makes the engine cut operations into that many parts, without changing its Threads.
func (e *Engine) cutFor(parts int) {
	e.extra = parts - e.Threads()
	e.threads = parts
}

func newEngine(k *kernels, threads int) *Engine {
	if k.limits == (limits{}) {
		k.limits = usualLimits()
	}
	// Operations are cut for all threads, but goroutines that cannot run at once would only take turns.
	running := machine.Running(threads)
	return &Engine{plans: map[Conv]*convPlan{}, k: k, threads: min(threads, max(8*running, maxCuts)), pool: newPool(k, running)}
}

// Operations are cut for at most maxCuts threads, or for eight times the running ones if that is more.
const maxCuts = 256

// Close stops the goroutines of the engine and waits for them. The engine must not be used
// afterwards.
func (e *Engine) Close() { e.pool.threads.Close() }

// Release drops the scratch memory of the engine and its references to the operands of past operations,
// so that the garbage collector can free them. The engine stays usable. No other method may run meanwhile.
func (e *Engine) Release() {
	for _, w := range e.pool.workers {
		*w = worker{k: w.k, thread: w.thread}
	}
	*e = Engine{plans: map[Conv]*convPlan{}, k: e.k, threads: e.threads, extra: e.extra, pool: e.pool}
}

// KeepAwake marks the beginning and the end of a series of operations, such as a training step. Within it, idle
// threads spin through longer gaps, because waking many of them takes milliseconds. Results do not change.
func (e *Engine) KeepAwake(on bool) { e.pool.threads.KeepAwake(on) }

// ISA returns the name of the instruction set in use.
func (e *Engine) ISA() string { return e.k.name }

// Threads returns the number of threads that operations are cut for. No more goroutines work on one.
func (e *Engine) Threads() int { return e.threads - e.extra }

// Progress returns a function that counts the parts of operations that the engine has finished. Any
// goroutine may call that function, to tell a long operation from one that hangs.
func (e *Engine) Progress() func() uint64 { return e.pool.threads.Ended }

// Spin runs rounds of fused multiply-adds in registers, on one thread, and returns the
// number of floating-point operations. Their rate is the peak of a core, to which
// benchmarks relate their results.
func (e *Engine) Spin(rounds int) float64 {
	e.k.peak(&pack{n: max(rounds, 1)})
	return float64(max(rounds, 1) * 24 * 2 * e.k.width)
}
