package layout

import (
	"archive/tar"
	"context"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/compressed"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// Folder is the outline of a folder or a tar archive. It has only the subfolders with images or tables.
type Folder struct {
	path    string // from the top, with slashes
	folders map[string]*Folder
	tables  []string // the names of its own
	// hasImages and hasTables also cover the subfolders.
	hasImages, hasTables bool
	// hasLabelFiles means that an image in it, or in a subfolder, has a .cls or .json file as in WebDataset. Only archives have these.
	hasLabelFiles bool

	// Only the top has these.
	root              string
	archives, parquet []string
}

// Read outlines a folder or a tar archive.
func Read(ctx context.Context, name string) (*Folder, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	top := &Folder{root: name}
	if info.IsDir() {
		return top, top.addFolder(ctx, name, "")
	}
	return top, top.addArchive(ctx, name)
}

// addFolder adds the files below a subfolder of root. It follows links to folders only at the top, so it cannot loop.
func (f *Folder) addFolder(ctx context.Context, root, folder string) error {
	entries, err := os.ReadDir(filepath.Join(root, folder))
	if err != nil {
		return err
	}
	sniffed := false
	for _, e := range entries {
		name, isDir := path.Join(folder, e.Name()), e.IsDir()
		if e.Type() == fs.ModeSymlink && folder == "" {
			info, err := os.Stat(filepath.Join(root, name))
			isDir = err == nil && info.IsDir()
		}
		switch {
		case isHidden(e.Name()):
		case isDir:
			err = f.addFolder(ctx, root, name)
		case IsArchive(name):
			f.archives = append(f.archives, name)
		case path.Ext(name) == ".parquet":
			f.parquet = append(f.parquet, name)
			f.add(name, false)
		case imagefile.IsName(name) || isTable(e.Name()):
			f.add(name, imagefile.IsName(name))
		case !sniffed && e.Type().IsRegular(): // one file stands for all whose names say nothing
			sniffed = true
			f.add(name, beginsAsImage(filepath.Join(root, name)))
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func beginsAsImage(name string) bool {
	file, err := os.Open(name)
	if err != nil {
		return false
	}
	defer file.Close()
	head, err := io.ReadAll(io.LimitReader(file, imagefile.HeadBytes))
	return err == nil && imagefile.KindOf(head) != ""
}

// addArchive adds the images of an archive. Tables cannot be read from one.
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

	images, labels := map[string]bool{}, map[string]bool{} // by sampleKey
	for ctx.Err() == nil {
		h, err := archive.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}

		member := path.Clean(h.Name)
		key := sampleKey(member)
		switch {
		case h.Typeflag == tar.TypeDir:
		case imagefile.IsName(member):
			f.add(member, true)
			images[key] = true
		case labelName.MatchString(member):
			labels[key] = true
		}
		if images[key] && labels[key] {
			f.noteLabelFile(member)
		}
	}
	return ctx.Err()
}

var labelName = regexp.MustCompile(`(?i)\.(cls|json)$`)

// sampleKey returns the key of WebDataset: a name up to the first dot of its last element.
func sampleKey(name string) string {
	folder, base := path.Split(name)
	key, _, _ := strings.Cut(base, ".")
	return folder + key
}

// noteLabelFile sets hasLabelFiles in the folders above a file.
func (f *Folder) noteLabelFile(name string) {
	for part := range strings.SplitSeq(path.Dir(name), "/") {
		if f = f.folders[part]; f == nil {
			return
		}
		f.hasLabelFiles = true
	}
}

// readTar starts to read an archive. Unless that is compressed, the reader seeks past the contents.
func readTar(file *os.File) (*tar.Reader, error) {
	kind, err := compressed.KindOf(file)
	if err != nil || kind == "" {
		return tar.NewReader(file), err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	unpacked, err := compressed.NewReader(kind, file, info.Size())
	return tar.NewReader(unpacked), err
}

// maxDepth bounds the outline of an archive, whose paths may have any length.
const maxDepth = 32

// add notes a file, if it is an image or a table.
func (f *Folder) add(name string, image bool) {
	if image || isTable(path.Base(name)) {
		f.insert(name, image)
	}
}

// insert notes a file as an image, or else as a table.
func (f *Folder) insert(name string, image bool) {
	parts, table := strings.SplitN(name, "/", maxDepth), !image
	if slices.ContainsFunc(parts, isHidden) {
		return
	}
	for i, part := range parts {
		f.hasImages, f.hasTables = f.hasImages || image, f.hasTables || table
		if i < len(parts)-1 {
			f = f.subfolder(part)
		} else if table {
			f.tables = append(f.tables, part)
		}
	}
}

func (f *Folder) subfolder(name string) *Folder {
	if f.folders == nil {
		f.folders = map[string]*Folder{}
	}
	if f.folders[name] == nil {
		f.folders[name] = &Folder{path: path.Join(f.path, name)}
	}
	return f.folders[name]
}

// names returns the subfolders that have something, in order.
func (f *Folder) names(has func(*Folder) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.folders)), func(name string) bool { return !has(f.folders[name]) })
}

// isHidden matches what programs keep for themselves, such as .git and __MACOSX.
func isHidden(name string) bool {
	return name == "" || strings.ContainsAny(name[:1], ".~") || slices.Contains([]string{"__MACOSX", "@eaDir", "#recycle", "$RECYCLE.BIN"}, name)
}
