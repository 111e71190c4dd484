package backup

import (
	"archive/zip"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/storage/backupfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Restore gives a cluster the jobs of a backup, unless it has them, and then the models.
func Restore(ctx context.Context, c *client.Client, out io.Writer, path string) error {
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
		return usererr.Usage(fmt.Errorf("%s is cut short, damaged or not a backup (%w): use another copy, or see docs/operations.md#backup", path, err))
	}
	jobs, refused := c.Restore(ctx, state)
	switch {
	case refused == nil:
		fmt.Fprintf(out, "the cluster has %s of %s\n", display.Plural(int(jobs), "job"), path)
		noteDatasets(ctx, c, out, "add their files again with `lockstep data add NAME PATH`")
	case refusedWith(refused, codes.FailedPrecondition) && len(models) > 0:
		if known, err := knowsJobs(ctx, c, saved); !known {
			return errors.Join(refused, err) // the models alone would leave the revocations and datasets out
		}
		fmt.Fprintln(out, "the cluster keeps the jobs that it has; restoring only models")
	default:
		return refused
	}
	if len(models) == 0 {
		return nil
	}
	return restoreModels(ctx, c, out, files, saved, models)
}

// knowsJobs reports whether the cluster has a job of a backup, and not just one with the same id.
func knowsJobs(ctx context.Context, c *client.Client, saved backupfile.Index) (bool, error) {
	state, _, err := c.Backup(ctx)
	if err != nil {
		return false, err
	}
	now, err := indexOf(state)
	keys := map[string]bool{}
	for _, j := range now.Jobs {
		keys[cmp.Or(j.Key, j.ID)] = true
	}
	return slices.ContainsFunc(saved.Jobs, func(j backupfile.Job) bool { return keys[cmp.Or(j.Key, j.ID)] }), err
}

// restoreModel sends a model of the archive, and what the cluster lacks of its base. j may be zero.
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
			err = errors.New("the backup lacks its base; `lockstep download --without-base` gives the rest")
		}
		return f, err
	})
}

func restoreModels(ctx context.Context, c *client.Client, out io.Writer, files fs.FS, saved backupfile.Index, models []*zip.File) error {
	jobs := map[string]backupfile.Job{}
	for _, j := range saved.Jobs {
		jobs[j.ID] = j
	}
	var errs []error
	for _, f := range models {
		id := strings.TrimSuffix(strings.TrimPrefix(f.Name, modelsDir), outfile.ModelSuffix)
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
