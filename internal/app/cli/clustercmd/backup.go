package clustercmd

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/backup"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

func newBackup() *cobra.Command {
	var models bool
	cmd := managing("backup FILE", "Save all jobs with their results, and optionally their models, to a file", `Save the coordinators' state to a file: all jobs, their settings, progress and results,
and the names of datasets. With --models the file is a ZIP archive that also holds the
model of every job that has succeeded. Uploads, the files of datasets and checkpoints
are not saved.`, 1,
		func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			return backup.Save(ctx, c, out, args[0], models)
		})
	cmd.Flags().BoolVar(&models, "models", false, "include the models")
	return cmd
}

func newRestore() *cobra.Command {
	return managing("restore FILE", "Give a new cluster the jobs and models of a backup", `Give a cluster that has no jobs yet those of a backup. Workers that still have their
--data-dir continue jobs from their checkpoints and shards. Named datasets must be added
again. A cluster that has the jobs already gets only the models, so an interrupted
restore can be repeated.`, 1,
		func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			return backup.Restore(ctx, c, out, args[0])
		})
}
