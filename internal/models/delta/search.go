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

// PathVariable is the environment variable that lists additional files and directories to search for the base files of
// a delta.
const PathVariable = "LOCKSTEP_BASE_PATH"

// UploadDir is the directory within an upload that holds a delta's base files. Each file is named by its SHA-256.
const UploadDir = "/@@base"

// ErrNoBase means that one of a delta's base files was not found. The user must provide the file.
var ErrNoBase = errors.New("the file holds only the trained weights, and its base model is missing")

// Search returns a Finder that locates the base files of the delta at the given path. The Finder opens the first file
// with the right size and SHA-256. It tries the base file's original path, the Hugging Face cache, the entries of
// [PathVariable], and the delta's directory, in that order. In an upload, it looks only in [UploadDir].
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
				other = fmt.Sprintf("; %s exists, but has different content", place)
			}
		}
		return nil, fmt.Errorf("%w: %s (%s, sha256 %s)%s. %s", ErrNoBase, b, blobstore.Bytes(b.Size), b.SHA256, other, b.remedy(scope))
	}
}

// listBase extends an ErrNoBase error with the names of all base files, if the delta has more than one.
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

// String returns the base file's path for use in messages. It returns the name instead if the path is unknown or the
// file comes from Hugging Face.
func (b Base) String() string {
	if b.Path == "" || hub.IsRef(b.Name) {
		return b.Name
	}
	return b.Path
}

func (b Base) remedy(scope *pathscope.Scope) string {
	if scope.Sent() {
		return "The base model was not uploaded; use `lockstep submit`, or start from the self-contained model that `lockstep export FILE --safetensors NEW` writes"
	}
	how := "Put that file beside the model"
	if hub.IsRef(b.Name) {
		how = "Download that file from Hugging Face, into its cache or beside the model"
	}
	return how + ", or set " + PathVariable + " to its folder; `lockstep download` without --without-base gives a self-contained model"
}

// places lists the candidate paths for the base file, given the directory that contains the delta.
func (b Base) places(dir string) (all []string) {
	if b.Path != "" {
		all = append(all, b.Path)
	}
	folders := append(filepath.SplitList(os.Getenv(PathVariable)), dir)
	cache := hub.ConfigFromEnv(os.Getenv).CacheDir
	// Glob fails only for a malformed pattern, and this one is valid.
	blobs, _ := fs.Glob(os.DirFS(cache), "models--*/blobs/"+b.SHA256)
	for _, blob := range blobs {
		all = append(all, filepath.Join(cache, blob))
	}
	if filepath.IsLocal(b.Name) {
		folders = append(folders, filepath.Join(dir, filepath.Dir(b.Name)))
	}
	for _, folder := range folders {
		all = append(all, folder)
		entries, _ := os.ReadDir(folder) // Ignore the error: the path may name a file rather than a directory.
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

var errOther = errors.New("the base file has changed since the model was trained")

// Open opens the file at path if its size and SHA-256 match this base file, and otherwise returns an error.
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

// describeIn returns the SHA-256 and size of an open file. It does not read the file if the path scope already has a
// hash for the file's path.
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

// Peek parses the header of the delta file at path. If the file is not a delta, Peek returns nil and no error.
func Peek(scope *pathscope.Scope, path string) (*Delta, error) {
	info, err := scope.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return nil, err
	}
	f, err := scope.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // Ignore the error: the file was only read.
	return Read(f, info.Size())
}

// Locate finds the base files of the delta at path, and returns them with their Path fields set. It returns nil if the
// file is not a delta.
func Locate(scope *pathscope.Scope, path string) ([]Base, error) {
	d, err := Peek(scope, path)
	if d == nil {
		return nil, err
	}
	files, err := d.openBase(Search(scope, path), standIns(scope, path))
	for _, f := range files {
		defer f.Close() // Ignore the error: the file was only read.
	}
	for i := 0; err == nil && i < len(files); i++ {
		b := &d.Base[i]
		b.Path = files[i].Name()
		// The manifest has no hash for a file that substitutes for a missing base file, so compute it now.
		if b.SHA256 == "" {
			b.File, err = describe(files[i], maxFileSize)
		}
	}
	if err != nil {
		return nil, err
	}
	return d.Base, nil
}
