package lockstep

import (
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

// withoutFlags adapts a message that was written for command-line users to callers of this package, which shares its
// code with the commands. Each flag in the message is replaced with the equivalent Go field. A flag without an
// equivalent is prefixed with the command that it belongs to.
func withoutFlags(message string) string {
	return strings.NewReplacer(
		"--target, --test, --model and the other flags for tables are", "Job.Pretrained or Job.Target is",
		"each model with --set", "each model with Job.Set",
		"--model:", "Job.Pretrained:",
		"--model ", "Job.Pretrained ",
		"--target ", "Job.Target ",
		"--workers ", "Options.Workers ",
		"--folds ", "folds ",
		"--data-root:", "dataRoot:",
		"--coordinators ", "Options.Cluster.Coordinators ",
		"--reconnect-timeout ", "Options.Cluster.ReconnectTimeout ",
		"--tls-ca, --tls-cert and --tls-key", "Options.Cluster.Security",
		"--tls-ca ", "the CA ",
		"--data-only", "`lockstep verify --data-only`",
		"with --base", "with `lockstep verify --base`",
		"with --set ", "with lockstep verify --set ",
		"them: --set ", "them: lockstep verify --set ",
	).Replace(remedy.Go.Spell(message))
}

// libraryError wraps an error so that its message refers to this package's Go fields instead of command-line flags.
type libraryError struct{ error }

func (e libraryError) Error() string { return withoutFlags(e.error.Error()) }
func (e libraryError) Unwrap() error { return e.error }
