package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// FitOne builds a single layer of the catalogue for the given input shapes. The argument in describes the layer's own
// inputs, of which there must be at least one. The argument input describes the input of the whole network. Only the
// Kind, Fields and Path of the node are read.
//
// FitOne returns the layer's fields with defaults filled in, and the built layer. Mistakes are returned as schema.Errors.
func FitOne(n schema.Node, input record.Value, in ...record.Value) (schema.Args, Fitted, error) {
	args, f, errs := Fit(n, input, in)
	if len(errs) > 0 {
		return nil, Fitted{}, errs
	}
	return args, f, nil
}
