package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/format/splitname"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
)

var (
	tarName     = regexp.MustCompile(`(?i)\.(tar(\.(gz|zstd?))?|tgz)$`)
	parquetName = regexp.MustCompile(`(?i)\.(parquet|pq)$`)
	// archiveName also matches archives that cannot be read.
	archiveName = regexp.MustCompile(`(?i)\.(tar(\.(gz|zstd?|xz|bz2|lz4))?|tgz|zip|7z|rar)$`)
	// partNumber matches the end of train-00001-of-00003.parquet and of train-0001.tar.
	partNumber = regexp.MustCompile(`[_.-]\d+(?:-of-(\d+)[^.]*)?\.[\w.]+$`)
)

// partSet is the archives or Parquet files of a split.
type partSet struct {
	names  []string // as a job would name them, in natural order
	under  string   // the folder within each archive
	unread []string // archives beside them that cannot be read
}

// findParts returns the parts that a pattern matches or a folder holds. It finds none for a single file, nor in a folder
// with loose images of a class. Parquet files beside archives are metadata, as img2dataset writes them.
func findParts(ctx context.Context, e *core.Env, s core.Split) (partSet, error) {
	set := partSet{under: s.Files.Under}
	top, pattern := e.Scope.Glob(e.Root, s.Files.Path)
	top = pathscope.ToSlash(top)
	if !isFolder(e, top) {
		return set, nil
	}
	if inner := path.Join(top, set.under); pattern == "" && isFolder(e, inner) {
		top, set.under = inner, ""
	}

	names, err := candidates(ctx, e, top, pattern, s.Unlabelled)
	if err != nil {
		return set, &core.Error{Path: s.Path, File: s.Files.Path, Msg: "cannot be read: " + err.Error(), Err: err}
	}
	isPart := parquetName.MatchString
	if slices.ContainsFunc(names, tarName.MatchString) {
		isPart = tarName.MatchString
	}
	for _, name := range names {
		if isPart(name) {
			set.names = append(set.names, name)
		} else if archiveName.MatchString(name) {
			set.unread = append(set.unread, name)
		}
	}

	if pattern != "" && len(set.names) == 0 {
		return set, &core.Error{Path: s.Path, File: s.Files.Path, Err: fs.ErrNotExist,
			Msg: "matches no tar archive or Parquet file; paths are relative to the data root, and loose images are named by their folder"}
	}
	return set, nil
}

func isFolder(e *core.Env, name string) bool {
	info, err := e.Scope.Stat(e.Resolve(name))
	return err == nil && info.IsDir()
}

// candidates returns the files below top that may be parts. Without a pattern, the first loose image that is a record ends the search with none.
func candidates(ctx context.Context, e *core.Env, top, pattern string, unlabeled bool) (names []string, err error) {
	folder, done, err := e.Scope.Folder(e.Resolve(top))
	if err != nil {
		return nil, err
	}

	err = fs.WalkDir(folder, ".", func(name string, d fs.DirEntry, err error) error {
		progress.Advance(ctx)
		matches, below := pathscope.Match(cmp.Or(pattern, "*"), name)
		switch ignored := (rules{}).hidden(name) || !matches && !below; {
		case err != nil || name == ".":
			return err
		case ignored && d.IsDir():
			return fs.SkipDir
		case ignored || d.IsDir() || !matches:
		case archiveName.MatchString(name), parquetName.MatchString(name):
			names = append(names, path.Join(top, name))
		case pattern == "" && (unlabeled || strings.Contains(name, "/")) && isLooseImage(folder, name):
			names = nil
			return fs.SkipAll
		}
		return ctx.Err()
	})
	slices.SortStableFunc(names, datafile.CompareNatural)
	return names, errors.Join(err, done())
}

func isLooseImage(folder fs.FS, name string) bool {
	info, err := fs.Stat(folder, name)
	return err == nil && info.Mode().IsRegular() &&
		rules{}.isImage(datafile.Entry{Name: name, Open: func() (io.ReadCloser, error) { return folder.Open(name) }})
}

// partFiles implements core.Hooks.Parts. It includes the unread archives, so that a cluster warns of them too.
func partFiles(ctx context.Context, e *core.Env, s core.Split) (paths []string, err error) {
	set, err := findParts(ctx, e, s)
	if len(set.names) == 0 {
		return nil, err
	}
	for _, name := range slices.Concat(set.names, set.unread) {
		paths = append(paths, e.Resolve(name))
	}
	return paths, nil
}

// warnings says what the names of the parts reveal: that some are missing, or belong to another split.
func (set partSet) warnings() (all []string) {
	ofSplit := map[string]string{}
	declared := 0
	for _, name := range set.names {
		stem, _, _ := strings.Cut(partNumber.ReplaceAllString(path.Base(name), ""), ".")
		ofSplit[cmp.Or(splitname.Of(stem), splitname.Of(path.Base(path.Dir(name))))] = name
		if match := partNumber.FindStringSubmatch(name); match != nil {
			n, _ := strconv.Atoi(match[1]) // 0 if the name has no total
			declared = max(declared, n)
		}
	}

	if len(set.names) < declared {
		all = append(all, fmt.Sprintf("has only %d of the %d parts that their names count; download the others", len(set.names), declared))
	}
	if train, other := ofSplit[splitname.Train], cmp.Or(ofSplit[splitname.Test], ofSplit[splitname.Validation]); train != "" && other != "" {
		all = append(all, fmt.Sprintf("%s and %s are read as one split; name each split by a pattern, such as train-*", train, other))
	}
	return all
}
