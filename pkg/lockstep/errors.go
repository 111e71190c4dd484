package lockstep

import (
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

// withoutFlags rewrites a message of the commands, whose code this package runs, for a Go program: a
// flag becomes the field that takes its place, or names its command if there is none.
func withoutFlags(message string) string {
	return strings.NewReplacer(
		"--target, --test, --model and the other flags for tables are", "Job.Pretrained or Job.Target is",
		"each model with --set", "each model with Job.Set",
		"--anomalies finds unusual rows, --user with --item recommends, and --model fine-tunes a language model", "Job.Anomalies finds unusual rows",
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

// libraryError is an error whose message names no flags.
type libraryError struct{ error }

func (e libraryError) Error() string { return withoutFlags(e.error.Error()) }
func (e libraryError) Unwrap() error { return e.error }
