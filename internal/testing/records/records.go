// Package records describes the records of small test networks in the named form of nn.Input: a list of
// features, which layers read by name, and a list of targets. It holds no data, and only tests import it.
package records

import "github.com/lockstep-ml/lockstep/pkg/nn"

// Input describes records with one input, which has the default name, and one target.
func Input(v nn.Value, t nn.Target) nn.Input {
	return nn.Input{Features: []nn.Feature{{Name: nn.InputName, Value: v}}, Targets: []nn.Target{t}}
}
