package traincmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// useLaunch directs a command to the temporary cluster of `lockstep run`, if the command is running inside `lockstep
// run`. A different cluster on the command line takes precedence.
func useLaunch(cmd *cobra.Command, on *runner.Target) error {
	flags := cmd.Flags()
	launch, err := launchenv.Inside()
	if len(on.Session.Coordinators) > 0 && config.OnCommandLine(flags, "coordinators") {
		if launch == nil || !slices.Contains(on.Session.Coordinators, launch.Address) {
			return nil
		}
	}
	if launch == nil {
		return err
	}

	on.UseLaunch(launch)
	for _, name := range []string{"workers", "threads", "checkpoint-dir"} {
		if flags.Lookup(name) != nil && config.OnCommandLine(flags, name) {
			pipe.Notify(cmd.ErrOrStderr(), "warning: --%s has no effect inside `lockstep run`, which provides the workers and keeps the checkpoints", name)
		}
	}
	return nil
}

// warnOfCopy warns if a launcher such as srun has started the same training in several tasks. A user who expects one
// distributed training would otherwise not notice that each task trains its own copy. The caller must call release when
// the training has ended.
func warnOfCopy(ctx context.Context, spec *job.Spec, root string, log io.Writer) (release func()) {
	host, _ := os.Hostname()
	task, invalid := launchenv.Detect(os.Getenv, host)
	shared, homeless := home.Open()
	if invalid != nil || homeless != nil || task.Ranks == 1 {
		return func() {}
	}
	files, err := prepare.Digests(ctx, spec, root)
	if err != nil {
		return func() {} // The training will run into the same error and report it.
	}

	other, release := task.Claim(filepath.Join(shared.Dir, "tasks"), fmt.Sprint(string(spec.Canonical()), files))
	if other >= 0 {
		pipe.Notify(log, "warning: tasks %d and %d of this launch each train a copy of the same job; to train it once on all of them, "+
			"put `lockstep run --` before the command", other, task.Rank)
	}
	return release
}
