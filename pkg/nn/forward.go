package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// These constants repeat those of packages record and graph.
const (
	InputName     = record.InputName
	OutlierTensor = graph.OutlierTensor
)

// Check calls schema.Check.
func Check(path string, given map[string]any, fields []Field, catalogue []Entry) (Args, Errors) {
	return schema.Check(path, given, fields, catalogue)
}

// HigherIsBetter calls objective.HigherIsBetter.
func HigherIsBetter(name string) bool { return objective.HigherIsBetter(name) }
