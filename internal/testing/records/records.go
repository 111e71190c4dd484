// Package records describes the records of small test networks.
package records

import "github.com/lockstep-ml/lockstep/pkg/nn"

// Input describes records with one input, which has the default name, and one target.
func Input(v nn.Value, t nn.Target) nn.Input {
	return nn.Input{Features: []nn.Feature{{Name: nn.InputName, Value: v}}, Targets: []nn.Target{t}}
}
