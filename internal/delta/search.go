package delta

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// PathVariable is the environment variable that lists further files and folders in which to look for a base.
const PathVariable = "LOCKSTEP_BASE_PATH"

// UploadDir is the folder of an upload that has the base of a delta, each file under its SHA-256.
const UploadDir = "/@@base"

// ErrNoBase means that a file of a base was not found: provide it.
var ErrNoBase = errors.New("its base is missing")

// Search returns the Finder for the delta at a path. It takes the first file with the right size and SHA-256 from:
// the place where the base was, PathVariable, the Hugging Face cache, and the folder of the delta. In an upload it
// looks only in UploadDir.
func Search(scope *pathscope.Scope, delta string) Finder {
	return func(b Base) (*os.File, error) {
		places := []string{scope.Path("/", path.Join(UploadDir, b.SHA256))}
		if !scope.Sent() {
			places = b.places(filepath.Dir(delta))
		}
		other := ""
		for i, place := range places {
			if slices.Contains(places[:i], place) {
				continue
			}
			f, err := b.Open(scope, place)
			if err == nil {
				return f, nil
			}
			if errors.Is(err, errOther) && filepath.Base(place) == path.Base(b.Name) {
				other = fmt.Sprintf("; %s has other content", place)
			}
		}
		return nil, fmt.Errorf("%w: %s (%s, sha256 %s)%s. %s", ErrNoBase, b, blobstore.Bytes(b.Size), b.SHA256, other, b.remedy(scope))
	}
}

// listBase adds the names of all files of a sharded base to the error of a missing one.
func (d *Delta) listBase(err error) error {
	if len(d.Base) == 1 || !errors.Is(err, ErrNoBase) {
		return err
	}
	var names []string
	for _, b := range d.Base {
		names = append(names, b.Name)
	}
	return fmt.Errorf("%w. The base has %d files: %s", err, len(names), strings.Join(names, ", "))
}

// String returns the path of the file if that says more than its name.
func (b Base) String() string {
	if b.Path == "" || hub.IsRef(b.Name) {
		return b.Name
	}
	return b.Path
}

func (b Base) remedy(scope *pathscope.Scope) string {
	if scope.Sent() {
		return "It was not uploaded: use `lockstep submit`, or start from the self-contained model that `lockstep export FILE --safetensors NEW` writes"
	}
	how := "Put that file beside the model"
	if hub.IsRef(b.Name) {
		how = "Download that file from Hugging Face, into its cache or beside the model"
	}
	return how + ", or set " + PathVariable + " to its folder; `lockstep download` without --without-base gives a model that needs none"
}

// places lists the files that may be b, for a delta in dir.
func (b Base) places(dir string) (all []string) {
	if b.Path != "" {
		all = append(all, b.Path)
	}
	folders := append(filepath.SplitList(os.Getenv(PathVariable)), dir)
	cache := hub.ConfigFromEnv(os.Getenv).CacheDir
	blobs, _ := fs.Glob(os.DirFS(cache), "models--*/blobs/"+b.SHA256) // the pattern is valid
	for _, blob := range blobs {
		all = append(all, filepath.Join(cache, blob))
	}
	if filepath.IsLocal(b.Name) {
		folders = append(folders, filepath.Join(dir, filepath.Dir(b.Name)))
	}
	for _, folder := range folders {
		all = append(all, folder)
		entries, _ := os.ReadDir(folder) // it may be a file
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), ".safetensors") || e.Name() == b.SHA256 {
				all = append(all, filepath.Join(folder, e.Name()))
			}
		}
	}
	for i, place := range all {
		if abs, err := filepath.Abs(place); err == nil {
			all[i] = abs
		}
	}
	return all
}

var errOther = errors.New("it has changed since the model was trained")

// Open opens a file if it has the content of b.
func (b Base) Open(scope *pathscope.Scope, path string) (*os.File, error) {
	info, err := scope.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() != b.Size {
		return nil, fmt.Errorf("%s: %w", path, errOther)
	}
	f, err := scope.Open(path)
	if err != nil {
		return nil, err
	}
	found, err := describeIn(scope, path, f, b.Size)
	if err == nil && found != b.File {
		err = fmt.Errorf("%s: %w", path, errOther)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func describe(f io.ReaderAt, size int64) (blobstore.File, error) { return describeIn(nil, "", f, size) }

// describeIn is describe for an open file of a scope, which may know its hash.
func describeIn(scope *pathscope.Scope, path string, f io.ReaderAt, size int64) (found blobstore.File, err error) {
	if sum := scope.KnownHash(path); sum != "" {
		return blobstore.File{SHA256: sum, Size: size}, nil
	}

	content, sum := scope.Hasher(path)
	if found.Size, err = io.CopyBuffer(content, io.NewSectionReader(f, 0, size), make([]byte, 128<<10)); err == nil {
		found.SHA256, err = sum()
	}
	return found, err
}

// Peek is Read for the file at a path.
func Peek(scope *pathscope.Scope, path string) (*Delta, error) {
	info, err := scope.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return nil, err
	}
	f, err := scope.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // read only: nothing can be lost
	return Read(f, info.Size())
}

// Locate returns the base of the delta at a path, with the paths at which JoinAt finds it. It returns nil for other files.
func Locate(scope *pathscope.Scope, path string) ([]Base, error) {
	d, err := Peek(scope, path)
	if d == nil {
		return nil, err
	}
	files, err := d.openBase(Search(scope, path), standIns(scope, path))
	for _, f := range files {
		defer f.Close() // read only: nothing can be lost
	}
	for i := 0; err == nil && i < len(files); i++ {
		b := &d.Base[i]
		if b.Path = files[i].Name(); b.SHA256 == "" { // a stand-in
			b.File, err = describe(files[i], maxFileSize)
		}
	}
	if err != nil {
		return nil, err
	}
	return d.Base, nil
}
