package images

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
)

// listing holds the names and the labels of all files in a split's parts, which are its archives or Parquet files. That
// is enough to count the images and to assign them to splits.
type listing struct {
	inventory.PartSet
	members [][]member // the files of each part
	errs    []error    // errs holds, for each archive or Parquet file, the error that cut its list of members short, or nil.
	single  bool       // true if the job refers to one file, not to a folder or a glob pattern
	byLabel bool       // true if the classes come from labels instead of folder names
	// badEnd describes damage at the end of a single archive, or is nil. Such damage only causes a warning, because
	// release 0.8 accepted those archives.
	badEnd  *datafile.Error
	nesting nesting
}

// member is a file of an archive, or a row of a Parquet file.
type member struct {
	name    string // name is the file's path in the archive. It is empty for a Parquet row.
	label   string
	flaw    string // the reason why the member has no label, if it is known
	index   int    // the member's position in its archive or Parquet file
	isImage bool
}

type listingsKey struct{}

// WithListings returns a context that caches the listings of archives and Parquet files, so that each split is listed
// only once.
func WithListings(ctx context.Context) context.Context {
	if ctx.Value(listingsKey{}) != nil {
		return ctx
	}
	return context.WithValue(ctx, listingsKey{}, new(sync.Map))
}

// list returns the listing of a split, or nil if that is a folder of loose images or one image.
func list(ctx context.Context, e *core.Env, s core.Split) (*listing, error) {
	known := WithListings(ctx).Value(listingsKey{}).(*sync.Map)
	key := [...]any{e.Resolve(s.Files.Path), s.Files.Under, s.Unlabelled}
	if l, ok := known.Load(key); ok {
		return l.(*listing), nil
	}

	set, err := findParts(ctx, e, s)
	if err != nil {
		return nil, err
	}
	l := &listing{PartSet: set, single: len(set.Names) == 0}
	if l.single {
		if e.IsFolder(s.Files.Path) || s.Unlabelled && namesImage(e, s) {
			return nil, nil
		}
		l.Names = []string{s.Files.Path}
	}

	// When predicting, do not fail on a damaged part yet, so that the images before the damage still get predictions.
	if err := l.read(ctx, e, s); err != nil && !s.Unlabelled && !l.single {
		return nil, err
	}
	l.byLabel = l.usesLabels()
	switch {
	case s.Unlabelled:
	// A damaged end of an archive is tolerated only for compatibility with release 0.8, which did not read label files.
	case l.byLabel && l.badEnd != nil:
		return nil, l.badEnd
	case l.single || l.Under != "" || s.Files.Under == ".":
	case l.byLabel:
		if err := checkKeys(l.members, s); err != nil {
			return nil, err
		}
	default:
		if l.nesting, err = findNesting(l.members, s); err != nil {
			return nil, err
		}
	}
	known.Store(key, l)
	return l, nil
}

// read lists the contents of all of the split's archives or Parquet files in parallel. It returns the error of the
// first one that is damaged.
func (l *listing) read(ctx context.Context, e *core.Env, s core.Split) error {
	l.members = make([][]member, len(l.Names))
	l.errs = make([]error, len(l.Names))
	var done atomic.Int64
	var failed atomic.Bool
	var g errgroup.Group
	g.SetLimit(max(e.Threads, 1))
	for i := 0; i < len(l.Names) && !failed.Load(); i++ {
		g.Go(func() error {
			if l.members[i], l.errs[i] = l.readPart(ctx, e, s, l.Names[i]); l.errs[i] != nil {
				failed.Store(true)
			}
			progress.Report(ctx, "listing the parts of "+s.Files.Path, done.Add(1), int64(len(l.Names)))
			return nil
		})
	}
	_ = g.Wait() // The goroutines always return nil, and store their errors in l.errs.
	return cmp.Or(l.errs...)
}

func (l *listing) readPart(ctx context.Context, e *core.Env, s core.Split, name string) ([]member, error) {
	src, err := e.Open(s.Path, name)
	if err != nil {
		return nil, err
	}
	defer src.Close() // Ignore the error: the file was only read.
	if strings.HasPrefix(src.Head(), "version https://git-lfs") {
		return nil, src.Errorf("the file is a Git LFS pointer, not the data itself; run `git lfs pull` in its folder")
	}
	if isParquet(src) {
		return listRows(ctx, src, !s.Unlabelled)
	}

	members, reachedEnd, err := listTar(ctx, src)
	switch {
	case l.single && reachedEnd && errors.As(err, &l.badEnd):
		return members, nil
	case !errors.Is(err, datafile.ErrNotTar):
		return members, err
	case !l.single:
		return nil, src.Errorf("%v (it begins with %.40q); copy it again", err, src.Head())
	case s.Unlabelled:
		return nil, src.Errorf("the path is neither a tar archive nor a folder; use an image, or a folder, .tar or .tar.gz of images")
	}
	return nil, src.Errorf("the path is neither a tar archive nor a folder; use a folder with one subfolder per class, or a .tar or .tar.gz of such a folder")
}

// usesLabels reports whether the classes come from labels instead of folder names. Labels are used if there are any.
// The exception is a single archive that has folders, which keeps using the folders as classes because release 0.8 did
// so.
func (l *listing) usesLabels() bool {
	var folders, labels, flawed bool
	for _, members := range l.members {
		for _, m := range members {
			if m.name == "" {
				return true
			}
			rest, ok := NameUnder(m.name, l.Under)
			if !ok || !m.isImage || filekind.IsHidden(rest) {
				continue
			}
			folders = folders || strings.Contains(rest, "/")
			labels = labels || m.label != ""
			flawed = flawed || m.flaw != ""
		}
	}

	if !folders {
		return labels || flawed
	}
	return labels && !l.single
}

// walk visits the members in order. A part is opened only when one of its files is read.
func (l *listing) walk(ctx context.Context, e *core.Env, s core.Split, visit func(File, member) error) error {
	for i, name := range l.Names {
		r := &partReader{ctx: ctx, open: func() (*datafile.File, error) { return e.Open(s.Path, name) }}
		var record int64
		for _, m := range l.members[i] {
			file := File{File: inventory.File{Name: m.name}, label: m.label, content: func() ([]byte, error) { return r.read(m) }}
			if !l.single || l.byLabel {
				file.part, file.record = name, record
			}
			if m.isImage {
				record++
			}

			progress.Advance(ctx)
			if err := cmp.Or(visit(file, m), ctx.Err()); err != nil {
				r.close()
				return err
			}
		}
		r.close()
		if l.errs[i] != nil {
			return l.errs[i]
		}
	}
	return nil
}

// partReader reads the members of one archive or Parquet file. They must be read in their stored order.
type partReader struct {
	ctx  context.Context
	open func() (*datafile.File, error)

	src  *datafile.File // nil until the first read
	seek seekFunc
	err  error // the error from opening the file
}

// seekFunc skips ahead to the given file of an archive, or row of a Parquet file, and returns its content.
type seekFunc func(member) ([]byte, error)

var errChanged = errors.New("the file changed while it was being read; try again")

func (r *partReader) read(m member) ([]byte, error) {
	if r.src == nil && r.err == nil {
		r.src, r.err = r.open()
		switch {
		case r.err != nil:
		case isParquet(r.src):
			r.seek, r.err = seekRows(r.ctx, r.src)
		default:
			r.seek, r.err = seekTar(r.ctx, r.src)
		}
	}
	if r.err != nil {
		return nil, r.err
	}

	content, err := r.seek(m)
	if err == io.EOF {
		err = errChanged
	}
	return content, err
}

func (r *partReader) close() {
	if r.src != nil {
		_ = r.src.Close() // Ignore the error: the file was only read.
	}
}
