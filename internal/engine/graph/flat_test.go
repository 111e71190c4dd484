package graph

import (
	"testing"
	"unsafe"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func TestFlatArraysAlignTheLargestParameters(t *testing.T) {
	p := &Plan{}
	for j, size := range []int{77, 4096, 64, 3, 256} {
		var prm Param
		prm.Shape = []int{size}
		p.Params, p.Order = append(p.Params, prm), append(p.Order, j)
	}

	flat := p.AllocateFlat(new(tensor.Arena), p.Order)
	if len(flat) != 4496 {
		t.Fatalf("the array has %d elements, want 4496", len(flat))
	}
	if offset := uintptr(unsafe.Pointer(&flat[77])) % 64; offset != 0 {
		t.Errorf("the largest parameter begins %d bytes after a cache line", offset)
	}
}
