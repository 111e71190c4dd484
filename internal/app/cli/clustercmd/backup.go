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
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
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
	a := &archive{client: c, state: state, bases: map[cluster.Blob]bool{}}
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
	bases   map[cluster.Blob]bool // that it has
	models  int
	missing error
}

func unpack(packed []byte) (*cluster.State, error) {
	text, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	return cluster.Restore(text)
}

func (a *archive) write(ctx context.Context, w io.Writer) error {
	state, err := unpack(a.state)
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
		switch entry, err := a.add(ctx, files, j); {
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

// add writes the model of a job as the coordinators store it, after the files of its base that the archive lacks. It returns the last entry.
func (a *archive) add(ctx context.Context, files *zip.Writer, j *cluster.Job) (*archiveEntry, error) {
	for _, b := range j.BaseBlobs() {
		if a.bases[b] {
			continue
		}
		entry := &archiveEntry{files: files, name: outfile.BackupBases + b.SHA256}
		if err := a.client.DownloadBase(ctx, j.ID, b.SHA256, entry); err != nil {
			return entry, err
		}
		a.bases[b] = true
	}
	entry := &archiveEntry{files: files, name: outfile.BackupModels + j.ID + outfile.ModelSuffix}
	return entry, outfile.From(a.client, len(j.BaseBlobs()) > 0).Download(ctx, j.ID, entry)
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
	if len(models) == 0 {
		return nil
	}
	saved, err := unpack(state)
	if err != nil {
		return err
	}
	return restoreModels(ctx, c, out, files, saved, models)
}

// restoreModel sends a model of the archive, and what the cluster lacks of its base. j may be nil.
func restoreModel(ctx context.Context, c *client.Client, files fs.FS, id string, j *cluster.Job, model *zip.File) error {
	if j == nil || len(j.BaseBlobs()) == 0 || model.UncompressedSize64 != uint64(j.ModelParts[0].Size) {
		return c.RestoreModel(ctx, id, model.Open)
	}
	request := &pb.CommitRequest{File: blobstore.File(j.Model).Part()}
	for _, b := range j.ModelParts {
		request.Parts = append(request.Parts, blobstore.File(b).Part())
	}
	return c.RestoreParts(ctx, id, request, func(sum string) (io.ReadCloser, error) {
		if sum == j.ModelParts[0].SHA256 {
			return model.Open()
		}
		return files.Open(outfile.BackupBases + sum)
	})
}

func restoreModels(ctx context.Context, c *client.Client, out io.Writer, files fs.FS, saved *cluster.State, models []*zip.File) error {
	jobs := map[string]*cluster.Job{}
	for _, j := range saved.Jobs() {
		jobs[j.ID] = j
	}
	var errs []error
	for _, f := range models {
		id := strings.TrimSuffix(strings.TrimPrefix(f.Name, outfile.BackupModels), outfile.ModelSuffix)
		if err := restoreModel(ctx, c, files, id, jobs[id], f); errors.Is(err, client.ErrUnreachable) || ctx.Err() != nil {
			return err
		} else if err != nil {
			errs = append(errs, fmt.Errorf("the model of %s: %w", id, err))
		}
	}
	fmt.Fprintf(out, "restored %s\n", display.Plural(len(models)-len(errs), "model"))
	return errors.Join(errs...)
}

// refusedWith reports whether a coordinator has answered with one of the codes.
func refusedWith(err error, wanted ...codes.Code) bool {
	answer, ok := errors.AsType[*client.Error](err)
	return ok && slices.Contains(wanted, answer.Code)
}
