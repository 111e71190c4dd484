// Package lockstep builds programs that add layers and recipes of their own. Such a
// program has all commands of the lockstep tool, and its job files can use what it adds:
//
//	func main() {
//		lockstep.Main(nn.Kinds{Layers: []nn.LayerKind{swishKind()}})
//	}
//
// Use it instead of the lockstep tool, the coordinators and the workers: all programs of
// a cluster must have the same kinds. examples/custom-layer is a complete program.
package lockstep

import (
	"os"

	"github.com/lockstep-ml/lockstep/internal/app/cli"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Main runs the command in os.Args and exits with its code. A kind with the name of a
// built-in one replaces it.
func Main(kinds nn.Kinds) { os.Exit(cli.Program{Kinds: kinds}.Main()) }
