package backup

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/storage/backupfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Restore reads a backup file, and uploads any of its jobs and models that the cluster does not already have. It then
// prints the [Report] on what was restored and what is lost.
func Restore(ctx context.Context, c *client.Client, out io.Writer, path string) error {
	// A backup with models is a ZIP archive. Any other file is read as the bare cluster state.
	var state []byte
	var models []*zip.File
	files, err := zip.OpenReader(path)
	if err == nil {
		defer files.Close()
		models = slices.DeleteFunc(slices.Clone(files.File), func(f *zip.File) bool { return !strings.HasSuffix(f.Name, outfile.ModelSuffix) })
		state, err = fs.ReadFile(files, stateName)
	} else if !mayBeginWith(path, zipMagic) {
		state, err = os.ReadFile(path)
	}
	if _, unopened := errors.AsType[*fs.PathError](err); unopened && files == nil {
		return usererr.Usage(err)
	}
	var saved backupfile.Index
	if err == nil {
		saved, err = indexOf(state)
	}
	if err != nil {
		return usererr.Usage(fmt.Errorf("%s is truncated, damaged or not a backup (%w): use another copy, or see docs/reference/clusters.md#restoring", path, err))
	}
	// Restore the jobs first, because a model can be uploaded only for a job that the cluster has.
	ids, err := restoreState(ctx, c, state, saved)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "the cluster has %s of %s\n", display.Plural(len(ids), "job"), path)
	// Skip the models whose jobs were not restored. They are reported at the end.
	var skipped []string
	models = slices.DeleteFunc(models, func(f *zip.File) bool {
		if ids[jobOf(f)] == "" {
			skipped = append(skipped, jobOf(f))
		}
		return ids[jobOf(f)] == ""
	})
	if len(models) > 0 {
		err = restoreModels(ctx, c, out, files, saved, ids, models)
	}
	if Report(ctx, c, out) != nil {
		// The restore has succeeded even without its report. Print at least the note about datasets.
		noteDatasets(ctx, c, out, "add their files again with `lockstep data add NAME PATH`")
	}
	return errors.Join(err, leftOut(path, skipped))
}

// jobOf returns the id of the job that a model entry in the archive belongs to.
func jobOf(model *zip.File) string {
	return strings.TrimSuffix(strings.TrimPrefix(model.Name, modelsDir), outfile.ModelSuffix)
}

// restoreState sends the saved cluster state to the coordinators. A restore may change a job's id, so the result maps
// each job id in the backup to the job's id in the cluster. Jobs that the cluster does not have afterwards are left
// out.
func restoreState(ctx context.Context, c *client.Client, state []byte, saved backupfile.Index) (ids map[string]string, err error) {
	if _, err := c.Restore(ctx, state); err != nil {
		return nil, err
	}

	// Take a new backup to find out which jobs the cluster has now, and under which ids.
	var now backupfile.Index
	if state, _, err = c.Backup(ctx); err == nil {
		now, err = indexOf(state)
	}
	ids, byOrigin := map[string]string{}, map[string]string{}
	for _, j := range now.Jobs {
		byOrigin[j.Origin()] = j.ID
	}
	for _, j := range saved.Jobs {
		if id := byOrigin[j.Origin()]; id != "" {
			ids[j.ID] = id
		}
	}
	return ids, err
}

func byID(index backupfile.Index) map[string]backupfile.Job {
	jobs := map[string]backupfile.Job{}
	for _, j := range index.Jobs {
		jobs[j.ID] = j
	}
	return jobs
}

// leftOut returns an error about jobs in the backup that were not restored, with a hint on how to extract their models.
// It returns nil if the list of job ids is empty.
func leftOut(path string, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	return usererr.Hint(fmt.Errorf("did not restore %s of the backup (%s). Deleted jobs can be restored only "+
		"into a cluster that has no other jobs", display.Plural(len(ids), "job"), suggest.Shortened(ids)),
		fmt.Sprintf("`unzip %s %s` extracts a model from the backup; to get the jobs back too, restore into a new cluster", path, modelName(backupfile.Job{ID: ids[0]})))
}

// restoreModel uploads one model from the archive. If the model is stored as a delta against base weights, restoreModel
// also uploads the base files that the cluster lacks.
func restoreModel(ctx context.Context, c *client.Client, files fs.FS, id string, j backupfile.Job, model *zip.File) error {
	if len(j.Base()) == 0 || model.UncompressedSize64 != uint64(j.Parts[0].Size) {
		return c.RestoreModel(ctx, id, model.Open)
	}
	request := &pb.CommitRequest{File: j.Model.Part(), Parts: blobstore.Parts(j.Parts)}
	return c.RestoreParts(ctx, id, request, func(sum string) (io.ReadCloser, error) {
		if sum == j.Parts[0].SHA256 {
			return model.Open()
		}
		f, err := files.Open(basesDir + sum)
		if errors.Is(err, fs.ErrNotExist) {
			err = errors.New("the backup lacks the frozen base weights of this model; `lockstep download --without-base` downloads the trained weights alone")
		}
		return f, err
	})
}

// restoreOptimizer uploads a job's final optimizer state, if the archive contains it and the cluster still accepts it.
func restoreOptimizer(ctx context.Context, c *client.Client, files fs.FS, id string, j backupfile.Job) error {
	if _, err := fs.Stat(files, optimizerName(j)); err != nil || j.Optimizer.Size == 0 {
		return nil
	}

	request := &pb.CommitRequest{File: j.Optimizer.Part(), Optimizer: true}
	err := c.RestoreParts(ctx, id, request, func(string) (io.ReadCloser, error) { return files.Open(optimizerName(j)) })
	if err == nil || refusedWith(err, codes.FailedPrecondition) {
		// A rejection is not an error: the job has been collected or archived since the backup, so the cluster no longer
		// keeps its optimizer state.
		return nil
	}
	return fmt.Errorf("its optimizer state: %w", err)
}

func restoreModels(ctx context.Context, c *client.Client, out io.Writer, files fs.FS, saved backupfile.Index, ids map[string]string, models []*zip.File) error {
	jobs := byID(saved)
	var errs []error
	for _, f := range models {
		id := jobOf(f)
		err := restoreModel(ctx, c, files, ids[id], jobs[id], f)
		if err == nil {
			err = restoreOptimizer(ctx, c, files, ids[id], jobs[id])
		}
		if errors.Is(err, client.ErrUnreachable) || ctx.Err() != nil {
			return err
		} else if err != nil {
			errs = append(errs, fmt.Errorf("cannot restore the model of %s: %w", id, err))
		}
	}
	fmt.Fprintf(out, "restored %s\n", display.Plural(len(models)-len(errs), "model"))
	return errors.Join(errs...)
}

// refusedWith reports whether err is a response from a coordinator with one of the given gRPC status codes.
func refusedWith(err error, wanted ...codes.Code) bool {
	answer, ok := errors.AsType[*client.Error](err)
	return ok && slices.Contains(wanted, answer.Code)
}
