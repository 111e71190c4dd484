package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// fetch copies those files of a job that lie on a web server or S3 to this machine. Files below a
// remote data root keep their names; f.copies names the others.
func (f *jobFile) fetch(ctx context.Context, spec *job.Spec) error {
	t := newTransfer(os.Stderr, "fetching the data")
	defer t.end()
	copies := &remote.Copies{Update: t.update}
	get := func(field, name string) error {
		address := name
		switch {
		case remote.Is(name):
		case remote.Is(f.dataRoot) && name != "" && !pathscope.IsAbs(name):
			address = remote.Join(f.dataRoot, pathscope.ToSlash(name))
		default: // on this machine
			return nil
		}
		var err error
		if copies.Dir, err = remote.DefaultDir(); err != nil {
			return fmt.Errorf("folder for copies of remote files: %w", err)
		}
		f.fetched = true
		place, err := copies.Get(ctx, address)
		if err != nil {
			return usageError{fmt.Errorf("%s: %w", field, err)}
		}
		if remote.Is(name) {
			f.copies = append(f.copies, field+"="+strconv.Quote(place))
		}
		return nil
	}
	for field, name := range spec.Start.Fields() {
		if err := get(field, name); err != nil {
			return err
		}
	}
	if spec.Data.Name != "" { // the cluster has these files
		return nil
	}
	for _, split := range []struct {
		field string
		files dataset.Files
	}{{"data.train", spec.Data.Train}, {"data.test", spec.Data.Test}, {"data.validation", spec.Data.Validation}} {
		path := split.field + ".path"
		if split.files == (dataset.Files{Path: split.files.Path}) { // it may be written without "path"
			path = split.field
		}
		for _, file := range [][2]string{{path, split.files.Path}, {split.field + ".images", split.files.Images}, {split.field + ".labels", split.files.Labels}} {
			if err := get(file[0], file[1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// remoteRoot returns where the copies of the files below a remote data root lie.
func remoteRoot(address string) (string, error) {
	dir, err := remote.DefaultDir()
	if err != nil {
		return "", err
	}
	return (&remote.Copies{Dir: dir}).Place(address)
}

// checkModel says early that the file for a model cannot be written.
func checkModel(ctx context.Context, path string) error {
	if !remote.Is(path) {
		return checkOut(path)
	}
	if err := remote.Try(ctx, path); err != nil {
		return usageError{fmt.Errorf("write %w", err)}
	}
	return nil
}

// download writes the model of a job to a file, or to an address of S3. If that fails, there is
// no incomplete file.
func download(ctx context.Context, c *client.Client, id, path string) error {
	return writeModel(ctx, path, func(w io.Writer) error {
		if err := c.Download(ctx, id, w); err != nil {
			return fmt.Errorf("model of job %s: %w", id, err)
		}
		return nil
	})
}

// writeModel is download for the model that a function writes.
func writeModel(ctx context.Context, path string, model func(io.Writer) error) (err error) {
	if !remote.Is(path) {
		return replaceFile(path, model)
	}
	f, err := os.CreateTemp("", "lockstep-*.safetensors")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	if err := model(f); err != nil {
		return err
	}
	return remote.Put(ctx, path, f)
}
