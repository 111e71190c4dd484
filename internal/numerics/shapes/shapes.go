// Package shapes computes with the shapes of tensors.
//
// A shape lists the length of each axis, outermost first; the empty shape is that of a scalar. The package
// trusts its arguments: readers of files check a shape for negative and huge lengths before they use it.
package shapes

import (
	"fmt"
	"strings"
)

// Size returns the number of elements of a shape. It does not check for overflow.
func Size(shape []int) int {
	n := 1
	for _, d := range shape {
		n *= d
	}
	return n
}

// String formats a shape as (3, 28, 28).
func String(shape []int) string {
	s := make([]string, len(shape))
	for i, d := range shape {
		s[i] = fmt.Sprint(d)
	}
	return "(" + strings.Join(s, ", ") + ")"
}
