package tensor

import (
	cmdline "flag"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// sweep is a generator of calls of some operations.
type sweep struct {
	ops    []string // methods of Engine
	trials int
	run    func(c *trial)
}

func sweeps() []sweep {
	return slices.Concat(productSweeps(), convSweeps(), rowSweeps(), elementSweeps(), trainingSweeps(), bf16Sweeps(), int8Sweeps(), mixedSweeps(), layoutSweeps())
}

// notSwept are the methods of Engine that compute nothing themselves. Those in the second line only choose another one.
var notSwept = []string{"Close", "Release", "KeepAwake", "ISA", "AMX", "Threads", "Progress", "Spin", "Parallel", "Scratch", "Serialize", "Traffic",
	"Multiply", "MultiplyAdd", "MultiplyLanes", "Lookup", "Convolve", "ConvolveBack", "ConvolveLanes"}

// TestEveryOperationIsSwept compares the sweeps with the methods of Engine.
func TestEveryOperationIsSwept(t *testing.T) {
	swept := slices.Clone(notSwept)
	for _, s := range sweeps() {
		swept = append(swept, s.ops...)
	}
	engine := reflect.TypeFor[*Engine]()
	for i := range engine.NumMethod() {
		if name := engine.Method(i).Name; !slices.Contains(swept, name) {
			t.Errorf("%s is in no sweep", name)
		}
	}
	for _, name := range swept {
		if _, ok := engine.MethodByName(name); !ok {
			t.Errorf("%s is swept, but Engine lacks it", name)
		}
	}
}

var (
	endless   = cmdline.Bool("endless", false, "sweep with one seed after the other until a trial fails")
	firstSeed = cmdline.Uint64("seed", 0, "seed of the first sweep")
)

// TestSweep computes generated calls of every operation in many ways: with the kernels of
// every instruction set, several numbers of threads, the batch in one call or two, and with
// limits at random, so that small operations take every path. All must give the bits of the
// definition, which must be near exact arithmetic, change no input and write nothing beside
// their outputs.
//
// Every kernel must have been called, if all operations are tested.
func TestSweep(t *testing.T) {
	s, tested := newSweeper(t), 0
	for seed := *firstSeed; seed == *firstSeed || *endless && !t.Failed(); seed++ {
		for n, sweep := range sweeps() {
			t.Run(sweep.ops[0], func(t *testing.T) {
				tested++
				trials := sweep.trials
				if tier.Sampling() {
					trials = trials/12 + 1
				}
				for i := range trials {
					s.sweep(t, sweep, i, seed<<16|uint64(n))
				}
			})
		}
	}
	if tier.Sampling() || tested < len(sweeps()) {
		return
	}
	s.called.check(t)
}

// sweeper holds what trials share.
type sweeper struct {
	engines [][2]*watched // of each instruction set, best first: with two goroutines and with three
	called  calledKernels
	data    *numbers
	edges   *edges
}

func newSweeper(t *testing.T) *sweeper {
	s := &sweeper{called: calledKernels{}, data: newNumbers(), edges: newEdges(t)}
	all := available()
	slices.Reverse(all)
	if model := model512(); model != nil && all[0].name != "avx512" {
		all = append(all, model)
	}
	if amxIsForced() { // the others would take most of the time of an emulator
		all = all[:1]
	}
	for _, k := range all {
		e := [2]*watched{s.called.watch(k, 2), s.called.watch(k, 3)}
		t.Cleanup(e[0].Close)
		t.Cleanup(e[1].Close)
		s.engines = append(s.engines, e)
	}
	return s
}

// way is one way to compute a trial.
type way struct {
	e      *watched
	cut    bool // the batch in two calls
	limits limits
}

// sweep generates one call and computes it in many ways, each with other limits.
func (s *sweeper) sweep(t *testing.T, sweep sweep, i int, seed uint64) {
	r := rand.New(rand.NewPCG(seed, uint64(i)))
	first := trial{t: t, what: fmt.Sprintf("%s, seed %d, trial %d", sweep.ops[0], seed>>16, i), i: i, seed: seed, limits: drawLimits(r)}
	var want *trial
	for n, e := range s.engines {
		for range 1 + 2*flag(n == 0) { // the best instruction set is quick
			s.run(first, way{e[0], false, drawLimits(r)}, sweep.run, &want)
		}
		e[1].threads = [...]int{3, 3, 8, 24, 64}[(i+n)%5] // for which operations are cut
		s.run(first, way{e[1], true, drawLimits(r)}, sweep.run, &want)
	}
}

// run computes a trial in one way and compares it with the first one, want. It returns the
// trail of its operations.
func (s *sweeper) run(c trial, w way, operations func(c *trial), want **trial) uint64 {
	c.what = fmt.Sprintf("%s: %s, %d threads, cut %t, limits %+v", c.what, w.e.ISA(), w.e.Threads(), w.cut, w.limits)
	c.e, c.cut, c.data, c.edges, c.define = w.e.Engine, w.cut, s.data, s.edges, *want == nil
	c.r, c.pick = rand.New(rand.NewPCG(c.seed, uint64(c.i))), rand.New(rand.NewPCG(1, uint64(c.i)))
	c.mood = c.r.IntN(4)
	s.edges.reset()
	w.e.k.limits = w.limits
	clear(w.e.plans) // they follow from limits
	w.e.trail.Store(0)
	parts := w.e.pool.threads.Ended()
	operations(&c)
	c.finish()
	if *want == nil {
		*want = &c
	}
	c.mustEqual(*want)
	return w.e.trail.Load() + w.e.pool.threads.Ended() - parts
}

// trial is one generated call. Its generator draws the same for every way.
type trial struct {
	t    *testing.T
	what string
	e    *Engine
	r    *rand.Rand
	i    int // number of the trial
	mood int // what numbers are like, see numbers

	seed   uint64
	limits limits // some shapes lie near them
	work   int    // multiply-adds of a large trial
	large  int    // not 0: the length that length returns

	edges *edges
	cut   bool
	data  *numbers

	define bool       // compare with the definition
	pick   *rand.Rand // which elements, if they are many
	args   []*argument
}

// argument is a slice with guards on both sides.
type argument struct {
	all    []float32
	offset int
	was    []float32
	out    bool
	ints   bool
}

func (a *argument) now() []float32 { return a.all[a.offset : a.offset+len(a.was)] }

// numbers are kinds of numbers to draw from:
//
//	0, 1  about 1; now and then 0, tiny or large
//	2     any float32 now and then: Inf, NaN and subnormal ones among them
//	3     products of a few of them are subnormal
type numbers [4][]float32

func newNumbers() *numbers {
	r := rand.New(rand.NewPCG(1, 2))
	d := &numbers{}
	for mood := range d {
		d[mood] = make([]float32, 1<<15+r.IntN(999))
		for i := range d[mood] {
			x := value(r)
			switch {
			case mood == 2 && r.IntN(20) == 0:
				x = math.Float32frombits(r.Uint32())
			case mood == 2 && r.IntN(20) == 0:
				x = []float32{inf32, -inf32, nan32, 0, math.Float32frombits(1 << 31), math.MaxFloat32, 1e-45, -1e-45}[r.IntN(8)]
			case mood == 3:
				x = float32(r.NormFloat64()) * float32(math.Ldexp(1, -r.IntN(90)))
			}
			d[mood][i] = x
		}
	}
	return d
}

// in returns n numbers that the operation must not change. Now and then they end
// where memory does, so that reading on is seen too.
func (c *trial) in(n int) []float32 {
	a := &argument{offset: 16 + c.r.IntN(2)*c.r.IntN(16), was: make([]float32, n)}
	end := a.offset + n
	if edge := c.edges.next(end); edge != nil && c.r.IntN(3) == 0 {
		a.all = edge
	} else {
		a.all = aligned(4*(end+48), cacheLine) // what is aligned may be read where it is
	}
	for i := range a.offset {
		a.all[i] = guard
	}
	for i := range a.all[a.offset+n:] {
		a.all[a.offset+n+i] = guard
	}
	source := c.data[c.mood]
	for i, at := 0, c.r.IntN(len(source)); i < n; at = 0 {
		i += copy(a.was[i:], source[at:])
	}
	copy(a.now(), a.was)
	c.args = append(c.args, a)
	return a.all[a.offset : a.offset+n : a.offset+n]
}

// out returns a slice of n results, which holds numbers before.
func (c *trial) out(n int) []float32 {
	s := c.in(n)
	c.args[len(c.args)-1].out = true
	return s
}

// over returns a slice for the results of an operation that may put them in place
// of x: now and then x.
func (c *trial) over(x []float32) []float32 {
	if c.r.IntN(3) > 0 {
		return c.out(len(x))
	}
	c.find(x).out = true
	return x
}

// ints returns n integers below limit, as many above 0 as below it if limit < 0.
func (c *trial) ints(n, limit int) []int32 {
	f := c.in(n)
	a := c.args[len(c.args)-1]
	a.ints = true
	for i := range f {
		v := c.r.IntN(max(limit, -2*limit))
		if limit < 0 {
			v += limit
		}
		f[i] = math.Float32frombits(uint32(int32(v)))
	}
	copy(a.was, f)
	return integers(f)
}

func (c *trial) outInts(n int) []int32 {
	s := c.ints(n, -1000)
	c.args[len(c.args)-1].out = true
	return s
}

// result adds a result that is no slice.
func (c *trial) result(x float32) {
	c.args = append(c.args, &argument{all: []float32{x}, was: make([]float32, 1), out: true})
}

// find returns the argument that begins with s.
func (c *trial) find(s []float32) *argument {
	for _, a := range c.args {
		if len(s) > 0 && len(a.was) > 0 && &a.now()[0] == &s[0] {
			return a
		}
	}
	return &argument{}
}

// was returns what s held before the call.
func (c *trial) was(s []float32) []float32 { return c.find(s).was }

func (c *trial) wasInts(s []int32) []int32 { return integers(c.was(floats(s))) }

// batch calls f once for all of n rows, or for two runs of them.
func (c *trial) batch(n int, f func(from, to int)) {
	at := c.r.IntN(n + 1)
	if !c.cut {
		f(0, n)
		return
	}
	f(0, at)
	f(at, n)
}

// length returns a number of elements: every one up to 69 in turn, then any up to 400.
func (c *trial) length() int {
	switch {
	case c.large > 0:
		return c.large
	case c.i < 70:
		return c.i
	}
	return c.r.IntN(400)
}

// upTo draws a number from 1 to n.
func (c *trial) upTo(n int) int { return 1 + c.r.IntN(n) }

// finish checks guards and inputs.
func (c *trial) finish() {
	c.t.Helper()
	for n, a := range c.args {
		for i, v := range a.all {
			switch at := i - a.offset; {
			case a.offset == 0: // not a slice of the operation
			case at < 0 || at >= len(a.was):
				if v != guard {
					c.t.Fatalf("%s: argument %d of %d elements: element %d is %g", c.what, n, len(a.was), at, v)
				}
			case !a.out && math.Float32bits(v) != math.Float32bits(a.was[at]):
				c.t.Fatalf("%s: argument %d: element %d was %g, is %g", c.what, n, at, a.was[at], v)
			}
		}
	}
}

// mustEqual compares the results with those of another way.
func (c *trial) mustEqual(want *trial) {
	c.t.Helper()
	for n, a := range c.args {
		got, want := a.now(), want.args[n].now()
		if !a.out {
			continue
		}
		if a.ints {
			c.equalInts(integers(got), integers(want))
		} else {
			mustEqual(c.t, fmt.Sprintf("%s, argument %d", c.what, n), got, want)
		}
	}
}

func (c *trial) equalInts(got, want []int32) {
	c.t.Helper()
	for i := range want {
		if got[i] != want[i] {
			c.t.Fatalf("%s: element %d is %d, want %d", c.what, i, got[i], want[i])
		}
	}
}

// effort is the number of steps to spend on definitions for one result.
const effort = 12000

// check compares a result with its definition, which takes that many steps per element, and
// the definition with exact arithmetic.
func (c *trial) check(name string, got []float32, steps int, definition func(i int) num) {
	c.t.Helper()
	if !c.define {
		return
	}
	for i := range c.picked(len(got), steps) {
		d := definition(i)
		if !same(got[i], d.f) {
			c.t.Fatalf("%s: %s %d of %d is %g (%08x), by definition %g (%08x)", c.what, name, i, len(got),
				got[i], math.Float32bits(got[i]), d.f, math.Float32bits(d.f))
		}
		c.near(name, i, float64(got[i]), d.v, d.e)
	}
}

// near fails if got is farther than e from v.
func (c *trial) near(name string, i int, got, v, e float64) {
	c.t.Helper()
	if e < math.Inf(1) && !(math.Abs(got-v) <= e) {
		c.t.Fatalf("%s: %s %d is %g, exactly %g: %g off, bound %g", c.what, name, i, got, v, math.Abs(got-v), e)
	}
}

// picked yields the elements that are compared: all of n, or as many as the effort
// allows.
func (c *trial) picked(n, steps int) func(yield func(int) bool) {
	few := max(effort/max(steps, 1), 4)
	return func(yield func(int) bool) {
		for i := range min(n, few) {
			if n > few {
				i = c.pick.IntN(n)
			}
			if !yield(i) {
				return
			}
		}
	}
}
