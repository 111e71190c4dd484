package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Root resolves the paths of a job.
type Root struct {
	Dir   string // the directory against which relative paths are resolved
	Scope *pathscope.Scope
}

// IsFolder reports whether a path of the job is a folder.
func (r Root) IsFolder(name string) bool {
	info, err := r.Scope.Stat(r.Scope.Path(r.Dir, name))
	return err == nil && info.IsDir()
}

// noFiles is the error for a path that matches no file. The caller prefixes the message with the path.
type noFiles string

func (e noFiles) Error() string        { return string(e) }
func (e noFiles) Is(target error) bool { return target == fs.ErrNotExist }

// TableFile is one of the files that make up a table or a text corpus.
type TableFile struct {
	Name string // the path as it would be written in a job
	// Keys and Values come from the Hive-style partition folders (key=value) in the file's path.
	Keys, Values []string
	// IsText is true if the whole file is the text of a single row (see [Texts]).
	IsText bool
}

// Tables returns the files of a table or a text corpus, given a file, a folder or a glob pattern. The files are in
// natural order, so part-2 comes before part-10. The caller should prefix an error with the given name.
func Tables(ctx context.Context, r Root, name string) ([]TableFile, error) {
	top, pattern := r.Scope.Glob(r.Dir, name)
	if !r.IsFolder(top) {
		return []TableFile{{Name: name}}, nil // Any problem is reported when the file is opened.
	}
	folder, done, err := r.Scope.Folder(r.Scope.Path(r.Dir, top))
	if err != nil {
		return nil, err
	}
	names, err := tablesIn(ctx, folder, name, pattern)
	err = errors.Join(err, done())
	if err != nil {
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

func tablesIn(ctx context.Context, folder fs.FS, given, pattern string) ([]string, error) {
	if _, err := fs.Stat(folder, "_delta_log"); err == nil && pattern == "" {
		return nil, errors.New("is a Delta table, whose folder also holds deleted rows; export it as Parquet")
	}
	skipped := "" // a CSV file that was skipped for its leading underscore, such as Roboflow's _classes.csv
	names, err := List(ctx, folder, ".", func(name string) bool {
		if strings.HasPrefix(path.Base(name), "_") && filekind.Is(name, filekind.CSV) && !strings.HasPrefix(skipped, Train) {
			skipped = name
		}
		return filekind.IsHiddenAmongTables(path.Base(name)) || !mayMatch(pattern, name) || pattern == "" && HoldsModel(folder, name)
	})
	if err != nil {
		return nil, err
	}

	others := filekind.Document | filekind.Model | filekind.Job | filekind.Image
	if filekind.Is(pattern, filekind.Document) { // Keep documents if the pattern asks for them, as in notes/*.md.
		others &^= filekind.Document
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		if !Matches(pattern, name) || filekind.Is(name, others) || isReadme(path.Base(name)) {
			return true
		}
		info, err := fs.Stat(folder, name)
		return err == nil && info.Size() == 0 // Skip empty files, which Spark leaves behind.
	})
	slices.SortStableFunc(names, compareNatural)

	switch {
	case len(names) > 0:
		return names, nil
	case pattern != "":
		return nil, noFiles("no file matches this pattern; paths are relative to the data root, which defaults to the job file's directory")
	case skipped != "":
		return nil, noFiles("is a folder without tables, because names that begin with _ are skipped; specify a file, such as " + path.Join(given, skipped))
	}
	return nil, noFiles("is a folder without tables; specify a table file, or a folder that contains tables")
}

// Matches reports whether a file name equals the given path, lies below it, or matches it as a glob pattern. An empty
// pattern matches every file.
func Matches(pattern, name string) bool {
	ok, _ := pathscope.Match(cmp.Or(pattern, "*"), name)
	return ok || name == pattern || strings.HasPrefix(name, pattern+"/")
}

// mayMatch reports whether a pattern matches a path, or may match something below it.
func mayMatch(pattern, name string) bool {
	ok, below := pathscope.Match(cmp.Or(pattern, "*"), name)
	return ok || below
}

// HoldsModel reports whether a subfolder is a pretrained model, whose JSON files are not tables. It must have both a
// configuration and weights, under the names that Hugging Face gives them.
func HoldsModel(root fs.FS, folder string) bool {
	hasAny := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			_, err := fs.Stat(root, path.Join(folder, name))
			return err == nil
		})
	}
	return hasAny("config.json", "adapter_config.json") &&
		hasAny("model.safetensors", "model.safetensors.index.json", "adapter_model.safetensors", "pytorch_model.bin", "pytorch_model.bin.index.json")
}

func isReadme(name string) bool {
	name = unicode15.ToLower(name)
	stem := strings.TrimSuffix(name, path.Ext(name))
	return stem == "readme" || stem == "license" || strings.HasPrefix(name, "readme.") && filekind.Is(name, filekind.Text)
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

// PartSet lists the tar archives or Parquet files that hold the images of one split.
type PartSet struct {
	Names  []string // the paths as they would be written in a job, in natural order
	Under  string   // the folder to read inside each archive
	Unread []string // other archives in the same place, whose format is not supported
}

// Parts returns the image archives or Parquet files that a pattern matches or a folder contains. The result is empty if
// the path refers to a single file, or to a folder with individual image files in class subfolders. For unlabeled data,
// it is empty if the folder has any individual image file. The caller should prefix an error with the given path.
func Parts(ctx context.Context, r Root, name, under string, unlabeled bool) (PartSet, error) {
	set := PartSet{Under: under}
	top, pattern := r.Scope.Glob(r.Dir, name)
	top = pathscope.ToSlash(top)
	if !r.IsFolder(top) {
		return set, nil
	}
	if inner := path.Join(top, under); pattern == "" && r.IsFolder(inner) {
		top, set.Under = inner, ""
	}

	names, err := packedFiles(ctx, r, top, pattern, unlabeled)
	if err != nil {
		return set, fmt.Errorf("cannot be read: %w", err)
	}
	set.Names, set.Unread = partsAmong(names), ofClass(names, filekind.Zip|filekind.Archive)
	if pattern != "" && len(set.Names) == 0 {
		return set, noFiles("matches no tar archive or Parquet file; paths are relative to the data root, and for individual image files you must specify their folder instead of a pattern")
	}
	return set, nil
}

func ofClass(names []string, c filekind.Class) []string {
	return filter(names, func(name string) bool { return filekind.Is(name, c) })
}

// partsAmong returns the tar archives among the given files, or the Parquet files if there are no archives. Parquet
// files that lie beside archives are only metadata, as img2dataset writes them.
func partsAmong(names []string) []string {
	if archives := ofClass(names, filekind.Tar); len(archives) > 0 {
		return archives
	}
	return ofClass(names, filekind.Parquet)
}

// packedFiles returns the archives and Parquet files below a folder. If there is no pattern and the folder has an
// individual image file that would be read as a record, it stops and returns nothing. Such a folder is read as
// individual images and not as archives.
func packedFiles(ctx context.Context, r Root, top, pattern string, unlabeled bool) (names []string, err error) {
	folder, done, err := r.Scope.Folder(r.Scope.Path(r.Dir, top))
	if err != nil {
		return nil, err
	}

	ignored := func(name string) bool { return filekind.IsHidden(name) || !mayMatch(pattern, name) }
	err = Walk(ctx, folder, ".", ignored, func(f File) error {
		switch name := f.Name; {
		case f.Type.IsDir() || !Matches(pattern, name):
		case f.Kind().Is(filekind.Part | filekind.Zip | filekind.Archive):
			names = append(names, path.Join(top, name))
		case pattern == "" && (unlabeled || strings.Contains(name, "/")):
			if info, err := fs.Stat(folder, name); err == nil && info.Mode().IsRegular() && f.IsImage() {
				names = nil
				return fs.SkipAll
			}
		}
		return nil
	})
	slices.SortStableFunc(names, compareNatural)
	return names, errors.Join(err, done())
}

var shardCount = regexp.MustCompile(`^(.*[_.-])\d+-of-(\d+)[^./]*\.[\w.]+$`)

// Shards parses a shard name such as train-00000-of-00002.parquet. It returns the total number of shards and a glob
// pattern for all of them. The count is 0 for any other name.
func Shards(name string) (count int, pattern string) {
	match := shardCount.FindStringSubmatch(name)
	if match == nil {
		return 0, ""
	}
	count, _ = strconv.Atoi(match[2]) // On overflow, Atoi returns the largest int.
	return count, match[1] + "*" + filekind.Extension(name)
}
