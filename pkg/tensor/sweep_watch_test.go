package tensor

import (
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
)

// watched is an engine whose kernels are watched. What an operation calls them with adds up
// to its trail: if that differs, the operation took another path.
type watched struct {
	*Engine
	trail atomic.Uint64
}

// calledKernels counts the calls of every kernel of an instruction set.
type calledKernels map[string]*atomic.Int64

// watch returns an engine with kernels k that counts their calls.
func (c calledKernels) watch(k *kernels, threads int) *watched {
	own := *k
	own.limits = usualLimits()
	e := &watched{Engine: &Engine{plans: map[Conv]*convPlan{}, k: &own, threads: threads, pool: newPool(&own, threads)}}
	c.wrap(e, k.name, reflect.ValueOf(&own).Elem())
	return e
}

// wrap puts counters before all functions in v.
func (c calledKernels) wrap(e *watched, name string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			c.wrap(e, name+" "+v.Type().Field(i).Name, v.Field(i))
		}
	case reflect.Slice:
		if v.IsNil() {
			return
		}
		own := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		reflect.Copy(own, reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem())
		reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem().Set(own)
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			c.wrap(e, fmt.Sprint(name, " ", i), v.Index(i))
		}
	case reflect.Func:
		if v.IsNil() {
			return
		}
		if c[name] == nil {
			c[name] = new(atomic.Int64)
		}
		switch f := v.Addr().UnsafePointer(); v.Type() {
		case reflect.TypeFor[func(*tile)]():
			count((*func(*tile))(f), e, c[name], tileStep(name))
		case reflect.TypeFor[func(*narrow)]():
			count((*func(*narrow))(f), e, c[name], (*narrow).step)
		case reflect.TypeFor[func(*across)]():
			count((*func(*across))(f), e, c[name], (*across).step)
		case reflect.TypeFor[func(*weigh)]():
			count((*func(*weigh))(f), e, c[name], (*weigh).step)
		case reflect.TypeFor[func(*transform)]():
			count((*func(*transform))(f), e, c[name], (*transform).step)
		case reflect.TypeFor[func(*stencil)]():
			count((*func(*stencil))(f), e, c[name], (*stencil).step)
		case reflect.TypeFor[func(*pack)]():
			count((*func(*pack))(f), e, c[name], (*pack).step)
		case reflect.TypeFor[func(*vector)]():
			count((*func(*vector))(f), e, c[name], (*vector).step)
		case reflect.TypeFor[func(*vectorTile)]():
			count((*func(*vectorTile))(f), e, c[name], (*vectorTile).step)
		default:
			panic("a kernel of another kind: " + name)
		}
	}
}

// count replaces a kernel by one that counts its calls and adds them to the trail, with
// those of its arguments that step returns.
func count[T any](kernel *func(*T), e *watched, calls *atomic.Int64, step func(*T) [4]int) {
	f, id := *kernel, uint64(reflect.ValueOf(calls).Pointer())
	*kernel = func(args *T) {
		calls.Add(1)
		h := id
		for _, v := range step(args) {
			h = (h ^ uint64(v)) * 0x9e3779b97f4a7c15
			h ^= h >> 29
		}
		e.trail.Add(h)
		f(args)
	}
}

// tileStep returns the step of a kernel. Fields that it does not use are left over from the
// one before.
func tileStep(kernel string) func(t *tile) [4]int {
	switch strings.Fields(strings.TrimPrefix(kernel, "model of "))[1] {
	case "tile", "wide":
		return func(t *tile) [4]int {
			return [4]int{t.k, t.panels, int(t.aRow + t.aCol<<32), int(t.bRow) + t.load<<32}
		}
	case "lane":
		return func(t *tile) [4]int { return [4]int{t.lanes, t.panels, int(t.aRow + t.aCol<<32), int(t.bRow)} }
	case "direct":
		return func(t *tile) [4]int { return [4]int{t.k, t.lines} }
	case "transposed", "transposedBF16":
		return func(t *tile) [4]int { return [4]int{t.k, t.load, flag(t.aheadAddr != nil)} }
	case "held":
		return func(t *tile) [4]int { return [4]int{t.k, t.panels, t.load} }
	}
	return func(t *tile) [4]int { return [4]int{t.k, t.load} }
}

func (n *narrow) step() [4]int    { return [4]int{n.whole, n.panels} }
func (a *across) step() [4]int    { return [4]int{a.k, a.lines, a.channels, a.edge} }
func (g *weigh) step() [4]int     { return [4]int{g.lines, g.images, g.load} }
func (t *transform) step() [4]int { return [4]int{t.n, t.dstNext} }
func (s *stencil) step() [4]int   { return [4]int{s.k, s.groups} }
func (p *pack) step() [4]int      { return [4]int{p.n, int(p.dstStep)} }
func (v *vector) step() [4]int    { return [4]int{v.n} }

func (t *vectorTile) step() [4]int { return [4]int{t.n, t.rows, t.growth} }

// check fails for kernels that were not called.
func (c calledKernels) check(t *testing.T) {
	t.Helper()
	for name, n := range c {
		if n.Load() == 0 && !strings.HasSuffix(name, " peak") {
			t.Errorf("no trial calls %s", name)
		}
	}
}
