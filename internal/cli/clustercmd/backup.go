package clustercmd

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/workflow/backup"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

func newBackup() *cobra.Command {
	var models bool
	cmd := adminCommand("backup FILE", "Save all jobs with their results, and optionally their models, to a file", `Save the coordinators' state to a file: all jobs, their settings, progress and results,
and the names of datasets. With --models the file is a ZIP archive that also holds the
model of every job that has succeeded. Uploads, the files of datasets and checkpoints
are not saved.`, 1,
		func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			return backup.Save(ctx, c, out, args[0], models)
		})
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		return outfile.Guard(cmd.Context(), outfile.Named("the argument FILE", args[0], outfile.Backup))
	}
	cmd.Flags().BoolVar(&models, "models", false, "include the models")
	return cmd
}

func newRestore() *cobra.Command {
	return adminCommand("restore FILE", "Give a cluster the jobs, models and revocations of a backup", `Give a cluster what it lacks of a backup, and print the report. The cluster must be the
one that was saved, or have no jobs yet. A restore removes nothing, so it can be repeated,
also with several backups. Workers that still have their --data-dir continue jobs, and
bring back later models and revocations. Named datasets must be added again.`, 1,
		func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			return backup.Restore(ctx, c, out, args[0])
		})
}

func newReport() *cobra.Command {
	return adminCommand("report", "Say what came back after a restore, and what is lost", `Say what came back after a restore, a start from a copy of the data, or --forget-others;
what workers and former coordinators have added since; and what is lost.`, 0,
		func(ctx context.Context, c *client.Client, out io.Writer, _ []string) error {
			return backup.Report(ctx, c, out)
		})
}
