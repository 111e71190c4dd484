package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
)

// wayOf chooses the syntax in which messages recommend a job setting: as a line of a job file, or as a --set flag.
//
// A user who passed only a job file is shown a line for that file. A user who passed a data file is shown a flag. So is
// a user who already passed --set, because that flag could override an edit of the job file. The Python client also
// gets flags, and translates them into Python arguments itself.
func wayOf(cmd *cobra.Command) remedy.Way {
	if pipe.Of(cmd.ErrOrStderr()) != nil {
		return remedy.Flag
	}

	set := cmd.Flags().Lookup("set")
	if set == nil || !filekind.Is(cmd.Flags().Arg(0), filekind.Job) {
		return remedy.Shell()
	}
	if overrides, ok := set.Value.(pflag.SliceValue); !ok || len(overrides.GetSlice()) > 0 {
		return remedy.Shell()
	}
	return remedy.JobFile
}

// spelledError wraps an error whose message recommends job settings. It shows those settings in the syntax that fits
// the user's command line, such as a --set flag or a line of a job file.
type spelledError struct {
	error
	way remedy.Way
}

func (e spelledError) Error() string { return e.way.Spell(e.error.Error()) }
func (e spelledError) Unwrap() error { return e.error }
