package clustercmd

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

func newBackup() *cobra.Command {
	var models bool
	cmd := managing("backup FILE", "Save all jobs with their results, and optionally their models, to a file", `Save the coordinators' state to a file: all jobs, their settings, progress and results,
and the names of datasets. With --models the file is a ZIP archive that also holds the
model of every job that has succeeded. Uploads, the files of datasets and checkpoints
are not saved.`, 1,
		func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			return backup(ctx, c, out, args[0], models)
		})
	cmd.Flags().BoolVar(&models, "models", false, "include the models")
	return cmd
}

func newRestore() *cobra.Command {
	return managing("restore FILE", "Give a new cluster the jobs and models of a backup", `Give a cluster that has no jobs yet those of a backup. Workers that still have their
--data-dir continue jobs from their checkpoints and shards. Named datasets must be added
again. A cluster that has the jobs already gets only the models, so an interrupted
restore can be repeated.`, 1, restore)
}

func backup(ctx context.Context, c *client.Client, out io.Writer, path string, models bool) error {
	if err := outfile.Check(path); err != nil {
		return err
	}
	state, jobs, err := c.Backup(ctx)
	if err != nil {
		return err
	}
	a := &archive{client: c, state: state}
	write, what := func(w io.Writer) error { _, err := w.Write(state); return err }, display.Plural(int(jobs), "job")
	if models {
		write = func(w io.Writer) error { return a.write(ctx, w) }
	}
	if err := outfile.Replace(path, write); err != nil {
		return err
	}
	if models {
		what += " and " + display.Plural(a.models, "model")
	}
	_, err = fmt.Fprintf(out, "saved %s to %s\n", what, path)
	noteDatasets(ctx, c, out, "keep their files")
	return errors.Join(err, a.missing)
}

// noteDatasets names the datasets of the cluster, whose files no backup has.
func noteDatasets(ctx context.Context, c *client.Client, out io.Writer, remedy string) {
	versions, _ := c.DataSets(ctx) // the command has succeeded anyway
	var names []string
	for _, v := range versions {
		names = append(names, v.Name)
	}
	if names = slices.Compact(names); len(names) > 0 {
		fmt.Fprintf(out, "the backup has only the names of the datasets (%s): %s\n", suggest.Shortened(names), remedy)
	}
}

// archive writes a backup with models. One that is lost does not cost the others their backup.
type archive struct {
	client  *client.Client
	state   []byte
	models  int
	missing error
}

func (a *archive) write(ctx context.Context, w io.Writer) error {
	text, err := gzip.NewReader(bytes.NewReader(a.state))
	if err != nil {
		return err
	}
	state, err := cluster.Restore(text)
	if err != nil {
		return err
	}
	files := zip.NewWriter(w)
	if _, err := (&archiveEntry{files: files, name: outfile.BackupState}).Write(a.state); err != nil {
		return err
	}
	for _, j := range state.Jobs() {
		if j.Phase != cluster.Succeeded {
			continue
		}
		entry := &archiveEntry{files: files, name: outfile.BackupModels + j.ID + outfile.ModelSuffix}
		switch err := a.client.Download(ctx, j.ID, entry); {
		case err == nil:
			a.models++
		case entry.to == nil && refusedWith(err, codes.FailedPrecondition, codes.NotFound):
			a.missing = errors.Join(a.missing, fmt.Errorf("the backup lacks a model: %w", err))
		default:
			return err
		}
	}
	return files.Close()
}

// archiveEntry is a file in an archive that begins with its first byte.
type archiveEntry struct {
	files *zip.Writer
	name  string
	to    io.Writer
}

func (e *archiveEntry) Write(p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	if e.to == nil {
		if e.to, err = e.files.CreateHeader(&zip.FileHeader{Name: e.name, Modified: time.Now()}); err != nil {
			return 0, err
		}
	}
	return e.to.Write(p)
}

func restore(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
	var state []byte
	var models []*zip.File
	files, err := zip.OpenReader(args[0])
	if err == nil {
		defer files.Close()
		models = slices.DeleteFunc(slices.Clone(files.File), func(f *zip.File) bool { return !strings.HasSuffix(f.Name, outfile.ModelSuffix) })
		state, err = fs.ReadFile(files, outfile.BackupState)
	} else {
		state, err = os.ReadFile(args[0])
	}
	if err != nil {
		return usererr.Usage(err)
	}
	jobs, refused := c.Restore(ctx, state)
	switch {
	case refused == nil:
		fmt.Fprintf(out, "the cluster has %s of %s\n", display.Plural(int(jobs), "job"), args[0])
		noteDatasets(ctx, c, out, "add their files again with `lockstep data add NAME PATH`")
	case refusedWith(refused, codes.FailedPrecondition) && len(models) > 0:
		fmt.Fprintln(out, "the cluster keeps the jobs that it has; restoring only models")
	default:
		return refused
	}
	return restoreModels(ctx, c, out, models)
}

func restoreModels(ctx context.Context, c *client.Client, out io.Writer, models []*zip.File) error {
	var errs []error
	for _, f := range models {
		id := strings.TrimSuffix(strings.TrimPrefix(f.Name, outfile.BackupModels), outfile.ModelSuffix)
		if err := c.RestoreModel(ctx, id, f.Open); errors.Is(err, client.ErrUnreachable) || ctx.Err() != nil {
			return err
		} else if err != nil {
			errs = append(errs, fmt.Errorf("the model of %s: %w", id, err))
		}
	}
	if len(models) > 0 {
		fmt.Fprintf(out, "restored %s\n", display.Plural(len(models)-len(errs), "model"))
	}
	return errors.Join(errs...)
}

// refusedWith reports whether a coordinator has answered with one of the codes.
func refusedWith(err error, wanted ...codes.Code) bool {
	answer, ok := errors.AsType[*client.Error](err)
	return ok && slices.Contains(wanted, answer.Code)
}
