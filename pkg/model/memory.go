package model

import (
	"cmp"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
)

// assumedMemory stands for the memory of a machine that does not tell it.
const assumedMemory = 256 << 30

// freeMemory estimates the bytes that a model may allocate. Some of those in use are garbage.
func freeMemory() float64 {
	all := cmp.Or(machine.Memory(), assumedMemory)
	return float64(max(all-machine.Used(), all/4))
}

// rowsWithin returns how many records each thread may predict at once, in half of the free bytes. It
// refuses a model for which even one record is too large: Go cannot recover from a failed allocation.
func (p Parts) rowsWithin(free float64, threads int) (int, error) {
	fixed := p.Plan.PredictMemory(0)
	perRow := p.Plan.PredictMemory(1) - fixed
	if fixed+perRow > free && !p.decodes() {
		return 0, fmt.Errorf("%s needs %.4g GB of memory to compute one record, but %.4g GB are free; use a smaller model or a larger machine",
			p.Name, (fixed+perRow)/1e9, free/1e9)
	}
	return int(max(min((free/float64(2*threads)-fixed)/perRow, maxRows), 1)), nil
}

// decodes reports whether the model runs on a KV cache, so that its memory depends on the prompt.
func (p Parts) decodes() bool {
	if p.Job == nil {
		return false
	}
	_, language := p.Job.Data.Options.(*dataset.Language)
	return language
}
