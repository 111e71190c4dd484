package model

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"weak"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// assumedMemory is the memory size, in bytes, that is assumed if the machine does not report its own.
const assumedMemory = 256 << 30

// freeMemory estimates how many bytes a model may allocate. It returns at least a quarter of the machine's memory,
// because some of the memory in use is garbage.
func freeMemory() float64 {
	all := cmp.Or(machine.Memory(), assumedMemory)
	return float64(max(all-machine.Used(), all/4))
}

// rowsWithin returns the number of records that each thread may predict at once, so that all threads together use at
// most half of the free memory. The result is at least 1. rowsWithin returns an error if a single record needs more
// than all of the free memory, because a Go program cannot recover from a failed allocation.
func (p Parts) rowsWithin(free float64, threads int) (int, error) {
	fixed := p.Plan.PredictMemory(0)
	perRow := p.Plan.PredictMemory(1) - fixed
	least := fixed + perRow
	if p.decodes() {
		if token, err := p.Plan.DecoderMemory(1, 1); err == nil {
			least = token
		}
	}
	if least > free {
		return 0, fmt.Errorf("%s needs %.4g GB of memory to compute one record, but %.4g GB are free; use a smaller model or a larger machine",
			p.Name, least/1e9, free/1e9)
	}
	return int(max(min((free/float64(2*threads)-fixed)/perRow, maxRows), 1)), nil
}

// decodes reports whether the model is a pretrained language model. Such a model generates with a KV cache, so its
// memory use depends on the prompt.
func (p Parts) decodes() bool {
	if p.Job == nil {
		return false
	}
	_, language := p.Job.Data.Options.(*dataset.Language)
	return language
}

// decoders limits the total memory of the text generations that a model runs at once. A Continuation has no Close
// method, so its KV cache counts toward the limit until it is garbage collected.
type decoders struct {
	limit float64
	mu    sync.Mutex // guards live
	live  []heldDecoder
}

type heldDecoder struct {
	decoder weak.Pointer[nn.Decoder]
	bytes   float64
}

// add creates a text decoder with the given callback, and counts its size in bytes toward the memory limit for
// concurrent generations. It returns an error instead if the decoder would exceed the limit, even after a garbage
// collection.
func (d *decoders) add(bytes float64, create func() (*nn.Decoder, error)) (*nn.Decoder, error) {
	if bytes > d.limit {
		return nil, fmt.Errorf("the prompt and its continuation need %.4g GB of memory, but %.4g GB are available; shorten the prompt, or ask for fewer tokens", bytes/1e9, d.limit/1e9)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if bytes > d.available() {
		runtime.GC()
	}
	if available := d.available(); bytes > available {
		return nil, fmt.Errorf("the prompt and its continuation need %.4g GB of memory, but other running requests leave only %.4g GB; "+
			"try again later, or ask for fewer tokens", bytes/1e9, available/1e9)
	}
	decoder, err := create()
	if err == nil {
		d.live = append(d.live, heldDecoder{weak.Make(decoder), bytes})
	}
	return decoder, err
}

// available returns how many bytes remain under the memory limit for concurrent text generations. It first forgets the
// decoders that have been garbage collected.
func (d *decoders) available() float64 {
	d.live = slices.DeleteFunc(d.live, func(h heldDecoder) bool { return h.decoder.Value() == nil })
	available := d.limit
	for _, h := range d.live {
		available -= h.bytes
	}
	return available
}
