package daemon

import (
	"context"
	"os"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

type programKey struct{}

// Begin must be the first call in any program that includes the coordinator or worker command.
//
// Coordinators and workers run some tasks, such as preparing a job's data, in child processes of the same executable.
// In such a child, Begin runs the task and exits. Otherwise it returns a context that allows them to start these child
// processes.
func Begin(kinds nn.Kinds) context.Context {
	if child.Is() {
		os.Exit(child.Serve(append(intake.Tasks(kinds), offload.Handler())...))
	}
	return context.WithValue(context.Background(), programKey{}, true)
}

// childProgram returns the executable that a node runs for its child processes. It returns "" if ctx does not come from
// [Begin], as in tests.
func childProgram(ctx context.Context) (string, error) {
	if ctx.Value(programKey{}) == nil {
		return "", nil
	}
	return child.Program()
}
