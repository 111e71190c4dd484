// Package records is a test helper that builds the nn.Input of a small network, which lists the features and targets of
// its records. It holds no data, and only tests import it.
package records

import (
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Input describes records with one input, which has the default name, and one target.
func Input(v nn.Value, t nn.Target) nn.Input {
	return nn.Input{Features: []nn.Feature{{Name: record.InputName, Value: v}}, Targets: []nn.Target{t}}
}
