package daemon

import (
	"context"
	"os"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/input/offload"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

type programKey struct{}

// Begin comes first in a program that has the commands of this package. In a child process of a node
// it runs the child's task and exits. Otherwise it returns the context in which nodes start such children.
func Begin(kinds nn.Kinds) context.Context {
	if child.Is() {
		os.Exit(child.Serve(append(intake.Tasks(kinds), offload.Handler())...))
	}
	return context.WithValue(context.Background(), programKey{}, true)
}

// childProgram returns the program of a node's children; "" if it did not call Begin, as in tests.
func childProgram(ctx context.Context) (string, error) {
	if ctx.Value(programKey{}) == nil {
		return "", nil
	}
	return child.Program()
}
