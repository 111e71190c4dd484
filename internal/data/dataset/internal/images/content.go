package images

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
)

// hashFiles gives content the hash of each chosen image file. It hashes the bytes and not the name, so that an image
// keeps its split if it is renamed or moved to another class.
func (o *Images) hashFiles(ctx context.Context, e *core.Env, s core.Split, chosen []bool, content *partition.Content) error {
	hashes := make([]uint64, len(chosen))
	hash := func(f File) error {
		bytes, err := f.Read()
		if err != nil { // The next read might succeed, and the image would then silently be in another split.
			return f.bad(s, err, "%v", err)
		}
		hashes[f.number] = stats.Fingerprint(bytes)
		return nil
	}

	lasting, done := holdFolder(e, s)
	defer done()
	var readers errgroup.Group
	readers.SetLimit(max(e.Threads, 1))
	err := o.allFiles(ctx, e, s, func(f File) error {
		switch {
		case f.number >= int64(len(chosen)) || !chosen[f.number]:
		case f.content != nil: // An image in an archive can be read only until the next one is visited.
			return hash(f)
		default:
			readers.Go(func() error { return hash(lasting(f)) })
		}
		return ctx.Err()
	})
	err = cmp.Or(readers.Wait(), err)

	for number, hash := range hashes {
		content.SetHash(int64(number), hash)
	}
	return err
}

// holdFolder keeps the folder of a split open until done is called. A walk closes the folder when it ends, so pass a
// loose file through lasting in order to read it later.
func holdFolder(e *core.Env, s core.Split) (lasting func(File) File, done func()) {
	folder, release, err := e.Scope.Folder(e.Resolve(s.Files.Path))
	if err != nil { // The split is not a folder, or the walk reports the same error.
		return func(f File) File { return f }, func() {}
	}

	isFolder := e.IsFolder(s.Files.Path)
	return func(f File) File {
		if isFolder && f.content == nil {
			f.File = inventory.FileIn(folder, f.Name)
		}
		return f
	}, func() { _ = release() } // Ignore the error: the folder was only read.
}
