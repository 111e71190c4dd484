package tensor

import (
	"fmt"
	"math"
	words "math/bits"
	"unsafe"
)

// Every operation checks its arguments before it starts, because the assembly kernels do no bounds checking. An invalid
// argument is a programming error, so the checks panic with a message that includes the name of the operation.

func fail(op, format string, args ...any) {
	panic("tensor: " + op + ": " + fmt.Sprintf(format, args...))
}

// need panics if a slice that was passed to an operation is too short. Its arguments are the names of the operation and
// of the slice, the actual length, and the length that the shapes require.
func need(op, name string, got, want int) {
	if got < want {
		fail(op, "%s has %d elements, needs %d", name, got, want)
	}
}

// need2 panics if either operand of a binary operation is shorter than its result. The arguments a, b and dst are the
// lengths of the three slices.
func need2(op string, dst, a, b int) {
	need(op, "a", a, dst)
	need(op, "b", b, dst)
}

// volume returns the product of sizes. It panics if one is negative, or if no slice can
// have that many elements.
func volume(op string, sizes ...int) int {
	n := 1
	for _, s := range sizes {
		if s < 0 {
			fail(op, "a size is %d", s)
		}
		// Detect overflow with a wide multiplication, because a division would take as long as a small matrix product.
		high, low := words.Mul64(uint64(n), uint64(s))
		if high != 0 || low > math.MaxInt/8 {
			fail(op, "a size is %d; that is too large", s)
		}
		n = int(low)
	}
	return n
}

// positive panics if a size is less than 1, or so large that sums could overflow.
func positive(op string, sizes ...int) {
	for _, s := range sizes {
		volume(op, s)
		if s < 1 {
			fail(op, "a size is %d, needs to be 1 at least", s)
		}
	}
}

// apart panics if dst overlaps any of the operands.
func apart(op string, dst []float32, operands ...[]float32) {
	for _, s := range operands {
		if overlap(dst, s) {
			fail(op, "a result shares memory with another argument")
		}
	}
}

// separate panics if any two of the slices overlap.
func separate(op string, all ...[]float32) {
	for i, s := range all {
		apart(op, s, all[i+1:]...)
	}
}

// inPlace panics if dst overlaps an operand without starting at the same element. It thus permits exact in-place
// operation, but no partial overlap.
func inPlace(op string, dst []float32, operands ...[]float32) {
	for _, s := range operands {
		if overlap(dst, s) && &dst[0] != &s[0] {
			fail(op, "a result shares memory with an argument that begins elsewhere")
		}
	}
}

func overlap(a, b []float32) bool {
	if len(a) == 0 || len(b) == 0 {
		return false
	}
	p, q := uintptr(unsafe.Pointer(&a[0])), uintptr(unsafe.Pointer(&b[0]))
	return p < q+4*uintptr(len(b)) && q < p+4*uintptr(len(a))
}

// laneRows validates the row boundaries that divide a batch into lanes, and returns the end of the last lane. It panics
// if rows is empty, starts below 0 or decreases.
func laneRows(op string, rows []int) int {
	if len(rows) == 0 {
		fail(op, "rows is empty; it has the first row of every lane and the end of the last")
	}
	last := 0
	for _, r := range rows {
		if r < last {
			fail(op, "rows of lanes do not ascend from 0: %d after %d", r, last)
		}
		last = r
	}
	return last
}

// check panics unless g can hold a gradient of n elements for the given number of lanes (slices of the batch). It also
// panics if g.Float overlaps an operand. A Grad with neither Float nor Int set is always accepted.
func (g *Grad) check(op string, n, lanes int, operands ...[]float32) {
	switch {
	case g.Float != nil:
		need(op, "dst.Float", len(g.Float), n)
		apart(op, g.Float[:n], operands...)
	case g.Int != nil:
		need(op, "dst.Int", len(g.Int), n)
		need(op, "dst.Max", len(g.Max), lanes)
		if g.Round != nil {
			need(op, "dst.Round.Streams", len(g.Round.Streams), lanes)
			if g.Round.Deferred != nil {
				need(op, "dst.Round.Deferred", len(g.Round.Deferred), lanes)
			}
		}
	}
}
