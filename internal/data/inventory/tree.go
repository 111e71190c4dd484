package inventory

import (
	"archive/tar"
	"context"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
)

// Folder summarizes the contents of a directory or a tar archive. Its tree includes only the subfolders that contain
// images.
type Folder struct {
	path    string // slash-separated, and relative to the top folder
	folders map[string]*Folder
	// hasImages is true if this folder or any subfolder contains an image.
	hasImages bool
	// hasLabelFiles is true if an image in this folder or a subfolder has a .cls or .json label file, as in WebDataset.
	// It is set only inside archives.
	hasLabelFiles bool

	// The following fields are set only in the top folder of the tree. The field "unread" lists data files in
	// unsupported formats, "unknown" lists files without a recognized extension, and "documents" lists files that are
	// read only if a pattern selects them.
	root                                         string
	tables, archives, unread, unknown, documents []string
	texts                                        *textTree
	isArchive                                    bool
}

// Read scans a directory or a tar archive and returns a summary of its contents.
func Read(ctx context.Context, name string) (*Folder, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	f := &Folder{root: name, texts: new(textTree), isArchive: !info.IsDir()}
	if f.isArchive {
		return f, f.addArchive(ctx, name)
	}

	err = f.addFolder(ctx, os.DirFS(name), ".")
	// Read NumPy arrays as tables only if there are no other tables. Otherwise they are probably embeddings or similar
	// side data.
	if len(f.tables) == 0 {
		f.tables, f.unread = ofClass(f.unread, filekind.Array), ofClass(f.unread, ^filekind.Array)
	}
	return f, err
}

// addFolder adds the files below the given subfolder to the summary. It follows symbolic links to folders only in the
// root folder, so it cannot loop.
func (f *Folder) addFolder(ctx context.Context, root fs.FS, top string) error {
	sniffed := map[string]bool{} // the folders in which a file's content has already been examined
	return Walk(ctx, root, top, isHidden, func(file File) error {
		name := file.Name
		if file.Type == fs.ModeSymlink && path.Dir(name) == "." {
			if info, err := fs.Stat(root, name); err == nil && info.IsDir() {
				return f.addFolder(ctx, root, name)
			}
		}

		if !file.Type.IsDir() {
			f.texts.add(name)
		}

		switch kind := file.Kind(); {
		case file.Type.IsDir() && HoldsModel(root, name):
			return fs.SkipDir
		case file.Type.IsDir():
		case kind.Is(filekind.Image):
			f.addImage(name)
		case kind.Is(filekind.Tar):
			f.archives = append(f.archives, name)
		case isTable(name):
			f.tables = append(f.tables, name)
		case kind.Is(filekind.Array | filekind.Arrow | filekind.Foreign):
			f.unread = append(f.unread, name)
		default:
			if kind.Is(filekind.Document|filekind.Text) && !isReadme(path.Base(name)) {
				f.documents = append(f.documents, name)
			}
			// Examine the content of only one unrecognized file per folder, and assume that the others are alike.
			if file.Type.IsRegular() && !sniffed[path.Dir(name)] && file.IsImage() {
				f.addImage(name)
			}
			sniffed[path.Dir(name)] = sniffed[path.Dir(name)] || file.Type.IsRegular()
			if filekind.Extension(name) == "" && !metadataName.MatchString(path.Base(name)) {
				f.unknown = append(f.unknown, name)
			}
		}
		return nil
	})
}

// addArchive adds the images in a tar archive. Tables are ignored, because they cannot be read from an archive. Text
// files cannot be read either, and are noted only so that the error can explain that.
func (f *Folder) addArchive(ctx context.Context, name string) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	archive, err := readTar(file)
	if err != nil {
		return err
	}

	images, labels := map[string]bool{}, map[string]bool{} // Both sets are keyed by SampleKey.
	for ctx.Err() == nil {
		h, err := archive.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}

		member := path.Clean(h.Name)
		key := SampleKey(member)
		if h.Typeflag != tar.TypeDir {
			f.texts.add(member)
		}
		switch {
		case h.Typeflag == tar.TypeDir:
		case filekind.Is(member, filekind.Image):
			f.addImage(member)
			images[key] = true
		case filekind.Is(member, filekind.Label|filekind.JSON):
			labels[key] = true
		}
		if images[key] && labels[key] {
			f.noteLabelFile(member)
		}
	}
	return ctx.Err()
}

// SampleKey returns the key by which WebDataset groups the files of one sample: the path up to the first dot in the
// file name.
func SampleKey(name string) string {
	folder, base := path.Split(name)
	key, _, _ := strings.Cut(base, ".")
	return folder + key
}

// noteLabelFile records that an image has a label file, by setting hasLabelFiles in each folder on the given path.
func (f *Folder) noteLabelFile(name string) {
	for part := range strings.SplitSeq(path.Dir(name), "/") {
		f = f.folders[part]
		if f == nil {
			return
		}
		f.hasLabelFiles = true
	}
}

// readTar returns a tar reader for a file, which may be compressed. In an uncompressed file, the reader skips the
// members' contents by seeking.
func readTar(file *os.File) (*tar.Reader, error) {
	kind, err := filekind.Packing(file)
	if err != nil || kind.Unpack == nil {
		return tar.NewReader(file), err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	unpacked, err := kind.Unpack(file, info.Size())
	return tar.NewReader(unpacked), err
}

// maxDepth limits the depth of a Folder tree, because the paths in an archive can be arbitrarily long.
const maxDepth = 32

func (f *Folder) addImage(name string) {
	if isHidden(name) || path.IsAbs(name) {
		return
	}
	parts := strings.SplitN(name, "/", maxDepth)
	f.hasImages = true
	for _, part := range parts[:len(parts)-1] {
		if f.folders == nil {
			f.folders = map[string]*Folder{}
		}
		if f.folders[part] == nil {
			f.folders[part] = &Folder{path: path.Join(f.path, part), hasImages: true}
		}
		f = f.folders[part]
	}
}

// isHidden extends filekind.IsHidden to the lock files and backups whose names begin with ~.
func isHidden(name string) bool {
	return filekind.IsHidden(name) || strings.HasPrefix(name, "~") || strings.Contains(name, "/~")
}
