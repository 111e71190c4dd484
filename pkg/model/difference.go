package model

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Differences compares the file with an expected file, and returns one line for each tensor or metadata entry that
// differs. Both files must have been read with the same function, such as [ReadFile].
func (f *File) Differences(want *File) (lines []string) {
	wanted := map[string]nn.Tensor{}
	for _, t := range want.Weights {
		wanted[t.Name] = t
	}
	for _, t := range f.Weights {
		w, ok := wanted[t.Name]
		delete(wanted, t.Name)
		if !ok {
			lines = append(lines, fmt.Sprintf("tensor %s was added", t.Name))
		} else if d := difference(t, w); d != "" {
			lines = append(lines, fmt.Sprintf("tensor %s: %s", t.Name, d))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		lines = append(lines, fmt.Sprintf("tensor %s is missing", name))
	}
	keys := slices.Concat(slices.Collect(maps.Keys(f.metadata)), slices.Collect(maps.Keys(want.metadata)))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if f.metadata[key] != want.metadata[key] {
			lines = append(lines, fmt.Sprintf("metadata %s differs", key))
		}
	}
	if len(lines) == 0 && f.SHA256 != want.SHA256 {
		lines = append(lines, "tensors and metadata are equal, but the file was rewritten")
	}
	return lines
}

// difference compares two tensors bit by bit, and describes how they differ. It returns "" if they are identical.
func difference(got, want nn.Tensor) string {
	got, err := got.Load()
	if err == nil {
		want, err = want.Load()
	}
	if err != nil {
		return err.Error()
	}
	if !slices.Equal(got.Shape, want.Shape) || len(got.F32) != len(want.F32) || len(got.BF16) != len(want.BF16) {
		return fmt.Sprintf("another shape or type: %v, expected %v", got.Shape, want.Shape)
	}
	bits := func(t nn.Tensor, i int) uint32 {
		if len(t.BF16) > 0 {
			return uint32(t.BF16[i]) << 16
		}
		return math.Float32bits(t.F32[i])
	}
	count, first, size := 0, 0, len(got.F32)+len(got.BF16)
	for i := size - 1; i >= 0; i-- {
		if bits(got, i) != bits(want, i) {
			count, first = count+1, i
		}
	}
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d values changed; value %d is %v, expected %v",
		count, size, first, math.Float32frombits(bits(got, first)), math.Float32frombits(bits(want, first)))
}
