package cliflag

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/shortname"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
)

// Training adds the flags --lr, --batch-size and --epochs. Each is an override of the same name, so --lr 0.01 means
// --set lr=0.01. A command that already has a flag --lr keeps it.
func Training(f *jobfile.File, cmd *cobra.Command) {
	flags := cmd.Flags()
	names := []string{"batch-size", "epochs"}
	flags.Int("batch-size", 0, "records per step, summed over all workers (default: the job's)")
	flags.Int("epochs", 0, "passes over the training data (default: the job's)")
	if flags.Lookup("lr") == nil {
		names = append(names, "lr")
		flags.Float64("lr", 0, "learning rate, for any optimizer (default: the job's)")
		// Give the flag its own name in the environment and in configuration files, because `tune --lr` is a switch.
		config.Isolate(flags.Lookup("lr"), "learning-rate")
	}

	cmd.PreRun = func(*cobra.Command, []string) {
		for _, name := range names {
			flag := flags.Lookup(name)
			override := strings.ReplaceAll(name, "-", "_") + "=" + flag.Value.String()

			// The last override wins. A value from the environment or a file therefore goes first, so that it yields
			// to a --set on the command line.
			switch {
			case config.OnCommandLine(flags, name):
				if i := slices.IndexFunc(f.Overrides, func(other string) bool { return sameSetting(other, override) }); i >= 0 && config.OnCommandLine(flags, "set") {
					fmt.Fprintf(cmd.ErrOrStderr(), "lockstep: warning: --%s %s overrides the setting %s\n", name, flag.Value, f.Overrides[i])
				}
				f.Overrides = append(f.Overrides, override)
			case flag.Changed:
				f.Overrides = slices.Insert(f.Overrides, 0, override)
			}
		}
	}
}

// sameSetting reports whether two overrides of the form PATH=VALUE set the same field, however they spell it.
func sameSetting(a, b string) bool {
	field := func(override string) string {
		path, _, _ := strings.Cut(override, "=")
		if parts := strings.Split(path, "."); len(parts) == 3 && parts[0] == "optimizer" && parts[2] == "lr" {
			return shortname.RatePath
		}
		return shortname.Expand(path)
	}
	return field(a) == field(b)
}
