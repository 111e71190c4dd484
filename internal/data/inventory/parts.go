package inventory

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
)

// NamesArchives reports whether a path on this machine is an archive, or a pattern that matches only archives.
func NamesArchives(name string) bool {
	matches, _ := filepath.Glob(name) // The name may be a plain path, so ignore pattern errors.
	return filekind.Is(name, filekind.Tar) || len(matches) > 0 && len(ofClass(matches, filekind.Tar)) == len(matches)
}

// HasParts reports whether the folder holds its images in archives, or in Parquet files with a column of classes.
func (f *Folder) HasParts(ctx context.Context) bool {
	if f.HasClasses() {
		return false
	}
	if len(f.archives) > 0 {
		// If there are tables too, look inside: they may just have been unpacked from the archive.
		return len(f.tables) == 0 || f.firstArchiveHasImages(ctx)
	}

	const probes = 8 // Try several files, because some may be damaged or lack labels.
	parts := ofClass(f.tables, filekind.Parquet)
	step := max(len(parts)/probes, 1)
	for i := len(parts) - 1; i >= 0; i -= step {
		if labeled, _ := f.hasLabels(parts[i]); labeled {
			return true
		}
	}
	return false
}

func (f *Folder) firstArchiveHasImages(ctx context.Context) bool {
	inner := Folder{texts: new(textTree)}
	_ = inner.addArchive(ctx, filepath.Join(f.root, f.archives[0])) // The dataset reader reports a damaged archive later.
	return inner.hasImages
}

// Parts detects the splits of a folder whose images are in archives or Parquet files. It applies the same rules to
// their names as to the names of tables.
func (f *Folder) Parts(ctx context.Context) Layout {
	parts := partsAmong(slices.Concat(f.archives, f.tables))
	l, declared := f.splitsOf(parts)
	// A train.tar without a validation or test archive beside it is not treated as the training split. It may hold the
	// images of a class named "train", or all splits.
	if len(f.archives) > 0 && len(l.Splits) == 1 && (!declared || len(l.Unused) == 0) {
		l = Layout{}
	}
	if len(l.Splits) == 0 && l.Ambiguous == "" {
		if inner := f.splitsInArchives(ctx); inner.InArchives || inner.Ambiguous+inner.doubt != "" {
			return inner
		}
	}
	// If the folder also has individual image files, such as the illustrations of a README, name the archive or Parquet
	// files explicitly as the training split.
	if names, _ := entries("", parts); len(l.Splits) == 0 && len(names) == 1 && f.hasImages {
		l.Splits = map[string]string{Train: names[0]}
	}
	l.finish(parts)

	for _, split := range []string{Validation, Test} {
		if name := l.Splits[split]; name != "" && len(f.archives) == 0 && f.lacksLabels(name) {
			l.Unlabeled = append(l.Unlabeled, name)
			delete(l.Splits, split)
		}
	}
	return l
}

// splitsInArchives detects splits that are folders inside the archives. It stops after the first archive if that has no
// folder that is named like a split.
func (f *Folder) splitsInArchives(ctx context.Context) Layout {
	inner := Folder{texts: new(textTree)}
	isSplit := func(name string) bool { return SplitOf(name) != "" }
	for _, name := range f.archives {
		_ = inner.addArchive(ctx, filepath.Join(f.root, name)) // The dataset reader reports a damaged archive later.
		if top := inner.unwrapped(nil); !slices.ContainsFunc(append(top.classes(), strings.Split(top.path, "/")...), isSplit) {
			return Layout{}
		}
	}

	l := inner.images(func(split *Folder) bool { return split.hasLabelFiles })
	if len(l.Splits)+len(l.Unlabeled) < 2 {
		return Layout{Ambiguous: l.Ambiguous, doubt: l.doubt}
	}
	l.InArchives = true
	return l
}

// lacksLabels reports whether no image in the Parquet files of a split has a class. It returns false on an error, which
// the dataset reader reports later.
func (f *Folder) lacksLabels(split string) bool {
	return !slices.ContainsFunc(matching(split, ofClass(f.tables, filekind.Parquet)), func(name string) bool {
		labeled, err := f.hasLabels(name)
		return labeled || err != nil
	})
}

// hasLabels reports whether any image of a Parquet file has a class.
func (f *Folder) hasLabels(name string) (bool, error) {
	file, err := os.Open(filepath.Join(f.root, name))
	if err != nil {
		return false, err
	}
	defer file.Close()
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return false, err
	}

	rows, err := parquetfile.OpenImages(file, size)
	class := ""
	for err == nil && class == "" {
		class, err = rows.NextClass()
	}
	if err == io.EOF {
		return false, nil
	}
	return err == nil, err
}
