package jobfile

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// fetch downloads the job's files that are on a web server or in S3. For each file that the job specifies by URL, it
// adds an override with the local path to f.copies. Files below a remote data root need no override, because their
// relative names stay the same.
func (f *File) fetch(ctx context.Context, spec *job.Spec) error {
	t := display.NewTransfer(f.Warnings(), "fetching the data")
	defer t.End()
	copies := &remote.Copies{Update: t.Update}
	get := func(field, name string) error {
		if err := cmp.Or(refuseHubData(name), refuseHubData(f.DataRoot)); err != nil {
			return err
		}

		address := name
		switch {
		case remote.Is(name):
		case remote.Is(f.DataRoot) && name != "" && !pathscope.IsAbs(name):
			address = remote.Join(f.DataRoot, pathscope.ToSlash(name))
		default: // The file is already on this machine.
			return nil
		}
		var err error
		if copies.Dir, err = remote.DefaultDir(); err != nil {
			return fmt.Errorf("cannot find a folder in which to cache remote files: %w", err)
		}
		f.Fetched = true
		place, err := copies.Get(ctx, address)
		if err != nil {
			return usererr.Usage(fmt.Errorf("%s: %w", field, err))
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
	if spec.Data.Name != "" { // A named dataset is stored on the cluster, so there is nothing to download.
		return nil
	}
	for _, split := range []struct {
		field string
		files dataset.Files
	}{{"data.train", spec.Data.Train}, {"data.test", spec.Data.Test}, {"data.validation", spec.Data.Validation}} {
		path := split.field + ".path"
		if split.files == (dataset.Files{Path: split.files.Path}) {
			// A split that has only a path may be written as a plain string, so override the whole field.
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

// remoteRoot returns the local directory that holds the downloaded copies of the files below a remote data root.
func remoteRoot(address string) (string, error) {
	dir, err := remote.DefaultDir()
	if err != nil {
		return "", err
	}
	return (&remote.Copies{Dir: dir}).Place(address)
}
