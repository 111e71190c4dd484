package tensor

import (
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// Config selects the instruction set and the number of threads of an Engine. These settings affect speed, but never a
// result.
type Config struct {
	// ISA is the instruction set: one of ISAs, or "" for the best one.
	ISA string
	// Threads is the number of goroutines that one operation may use. 0 means one per core, limited by GOMAXPROCS and
	// CPU quotas. That default leaves out SMT siblings and efficiency cores that would not help.
	Threads int
}

// Engine runs tensor operations on a pool of threads. Only one goroutine at a time may call its methods. Mismatched
// shapes are programming errors: each method checks its arguments first, and panics with a message that includes the
// name of the operation.
type Engine struct {
	k *kernels
	// threads is the number of parts into which operations are split. It can exceed the number of goroutines: on a CPU
	// with both performance and efficiency cores, each performance core gets several parts.
	threads int
	// extra is the number of additional parts of an operation that exist only because performance cores get several
	// parts each. [Engine.Threads] does not count them.
	extra int
	pool  *pool

	// The following fields hold the state of the running operation. They live here so that operations do not allocate.
	product     product
	laneProduct laneProduct
	laneBlocks  laneBlocks
	addLane     addLane
	batchJob    batchJob
	tasksJob    tasksJob
	scratch     []float32 // scratch is the buffer that Scratch returns.
	lane        []float32 // lane holds the gradient of one lane (slice of the batch).
	zeros       zeroBuffer
	roundTable  []uint32 // roundTable holds the random numbers for stochastic rounding.
	topsJob     topsJob
	gatherJob   gatherJob
	scatterJob  scatterJob
	copyJob     copyJob
	panelJob    panelJob
	spare       []float32
	eachJob     eachJob
	gateJob     gateJob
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
	transposed []float32 // transposed holds convolution weights, reordered for the input gradient.
	filters    []float32 // filters holds packed convolution weights and their bias.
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

// New returns an engine. It returns an error if the machine cannot run the requested instruction set.
func New(c Config) (*Engine, error) {
	if c.Threads < 0 {
		return nil, fmt.Errorf("tensor: the number of threads is %d, but it must not be negative; use 0 for one thread per core", c.Threads)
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

// cutFor makes the engine split operations into the given number of parts, without changing the value that Threads
// returns.
func (e *Engine) cutFor(parts int) {
	e.extra = parts - e.Threads()
	e.threads = parts
}

func newEngine(k *kernels, threads int) *Engine {
	if k.limits == (limits{}) {
		k.limits = usualLimits()
	}
	// Operations are split for the requested number of threads. But start only as many goroutines as can run at once,
	// because any more would just take turns.
	running := machine.Running(threads)
	return &Engine{plans: map[Conv]*convPlan{}, k: k, threads: min(threads, max(8*running, maxCuts)), pool: newPool(k, running)}
}

// maxCuts limits the number of parts into which an operation is split when far more threads are requested than can run
// at once. The limit is maxCuts or eight times the number of running threads, whichever is greater.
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

// KeepAwake marks the start (true) and the end (false) of a series of operations, such as a training step. In between,
// idle threads spin for longer before they sleep, because waking many threads takes milliseconds. It does not affect
// results.
func (e *Engine) KeepAwake(on bool) { e.pool.threads.KeepAwake(on) }

// ISA returns the name of the instruction set in use.
func (e *Engine) ISA() string { return e.k.name }

// Threads returns the number of threads for which operations are split. No operation uses more goroutines than this.
func (e *Engine) Threads() int { return e.threads - e.extra }

// Progress returns a function that reports how many pieces of work the engine has finished so far. Any goroutine may
// call that function, to distinguish a long operation from one that hangs.
func (e *Engine) Progress() func() uint64 { return e.pool.threads.Ended }

// Spin runs the given number of rounds of fused multiply-adds on one thread, without touching memory, and returns the
// number of floating-point operations. Benchmarks time it to measure the peak throughput of a core.
func (e *Engine) Spin(rounds int) float64 {
	e.k.peak(&pack{n: max(rounds, 1)})
	return float64(max(rounds, 1) * 24 * 2 * e.k.width)
}
