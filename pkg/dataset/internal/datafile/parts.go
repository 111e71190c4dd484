package datafile

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// TableFile is one file of a table.
type TableFile struct {
	Name string // as a job would name it
	// Keys and Values are those of the Hive-style folders, key=value, on the way to it.
	Keys, Values []string
}

// TableFiles returns the files of a table that is a file, a folder or a glob pattern. They are
// sorted by their paths, in which numbers compare as numbers.
func (e Dir) TableFiles(ctx context.Context, field, name string) ([]TableFile, error) {
	if e.Copied != "" {
		return []TableFile{{Name: name}}, nil
	}
	top, pattern := e.Scope.Glob(e.Root, name)
	if info, err := e.Scope.Stat(e.Resolve(top)); err != nil || !info.IsDir() {
		return []TableFile{{Name: name}}, nil // Open says what is wrong with it
	}
	folder, done, err := e.Scope.Folder(e.Resolve(top))
	if err != nil {
		return nil, err
	}
	names, err := tablesIn(ctx, Folder{Field: field, Name: name}, folder, pattern)
	if err = errors.Join(err, done()); err != nil {
		return nil, err
	}
	files := make([]TableFile, len(names))
	for i, name := range names {
		files[i].Name = path.Join(pathscope.ToSlash(top), name)
		for element := range strings.SplitSeq(path.Dir(name), "/") {
			if key, value, ok := strings.Cut(element, "="); ok && key != "" {
				files[i].Keys, files[i].Values = append(files[i].Keys, unescape(key)), append(files[i].Values, unescape(value))
			}
		}
	}
	return files, nil
}

func tablesIn(ctx context.Context, at Folder, folder fs.FS, pattern string) (names []string, err error) {
	if _, err := fs.Stat(folder, "_delta_log"); err == nil && pattern == "" {
		return nil, &Error{Path: at.Field, File: at.Name, Msg: "is a Delta table, whose folder also holds deleted rows; export it as Parquet"}
	}
	skipped := "" // such as the _classes.csv of Roboflow
	ignored := func(name string) bool {
		matches, below := pathscope.Match(cmp.Or(pattern, "*"), name)
		if strings.HasPrefix(path.Base(name), "_") && path.Ext(name) == ".csv" && !strings.HasPrefix(skipped, "train") {
			skipped = name
		}
		return name != "." && (isHidden(path.Base(name)) || !matches && !below)
	}
	err = WalkFolder(ctx, at, folder, ignored, func(file Entry) error {
		if matches, _ := pathscope.Match(cmp.Or(pattern, "*"), file.Name); !matches || isOther(path.Base(file.Name)) {
			return nil
		}
		if info, err := fs.Stat(folder, file.Name); err != nil || info.Size() > 0 { // Spark leaves empty parts
			names = append(names, file.Name)
		}
		return nil
	})
	if err == nil && len(names) == 0 {
		e := &Error{Path: at.Field, File: at.Name, Msg: "is a folder without tables; name a file, or a folder that has some", Err: fs.ErrNotExist}
		if pattern != "" {
			e.Msg = "no file matches; paths are relative to the data root, which is the job file's directory unless given"
		} else if skipped != "" {
			e.Msg = "is a folder without tables, as names that begin with _ are skipped; name a file, such as " + path.Join(at.Name, skipped)
		}
		return nil, e
	}
	slices.SortStableFunc(names, CompareNatural)
	return names, err
}

// isHidden matches hidden files, the markers and metadata of Spark, and what Office and file managers leave behind.
func isHidden(name string) bool {
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, "_") && !strings.Contains(name, "=") || strings.HasPrefix(name, "~$") ||
		strings.HasSuffix(name, "~") || slices.Contains([]string{"@eadir", "thumbs.db", "desktop.ini"}, unicode15.ToLower(name))
}

// isOther reports whether a file is known by its name not to be a table.
func isOther(name string) bool {
	name = unicode15.ToLower(name)
	extension := path.Ext(name)
	return slices.Contains([]string{"readme", "license"}, strings.TrimSuffix(name, extension)) || strings.HasPrefix(name, "readme.") && extension == ".txt" ||
		slices.Contains(strings.Fields(".md .pdf .docx .html .yaml .yml .py .ipynb .sh .log .crc .md5 .sha256 .safetensors .onnx .jpg .jpeg .png .gif .bmp .webp .tif .tiff"), extension)
}

func unescape(text string) string {
	if text == "__HIVE_DEFAULT_PARTITION__" {
		return ""
	}
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

// CompareNatural puts part-2 before part-10.
func CompareNatural(a, b string) int {
	for a != "" && b != "" {
		restA, restB := strings.TrimLeft(a, "0123456789"), strings.TrimLeft(b, "0123456789")
		if restA == a || restB == b {
			if a[0] != b[0] {
				return cmp.Compare(a[0], b[0])
			}
			a, b = a[1:], b[1:]
			continue
		}
		x, y := strings.TrimLeft(a[:len(a)-len(restA)], "0"), strings.TrimLeft(b[:len(b)-len(restB)], "0")
		if order := cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(x, y)); order != 0 {
			return order
		}
		a, b = restA, restB
	}
	return cmp.Compare(len(a), len(b))
}
