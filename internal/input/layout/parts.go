package layout

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/format/splitname"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

const tarExtensions = `\.(tar(\.(gz|zstd?))?|tgz)$`

var tarName = regexp.MustCompile(`(?i)` + tarExtensions)

// IsArchive reports whether a name or a pattern is that of tar archives.
func IsArchive(name string) bool { return tarName.MatchString(name) }

// NamesArchives reports whether a path on this machine is an archive, or a pattern that matches only archives.
func NamesArchives(name string) bool {
	matches, _ := filepath.Glob(name) // it need not be a pattern
	isOther := func(name string) bool { return !IsArchive(name) }
	return IsArchive(name) || len(matches) > 0 && !slices.ContainsFunc(matches, isOther)
}

// HasParts reports whether the folder holds its images in archives, or in Parquet files with a column of classes.
func (f *Folder) HasParts(ctx context.Context) bool {
	if f.HasClasses() {
		return false
	}
	if len(f.archives) > 0 {
		return !f.hasTables || f.firstArchiveHasImages(ctx) // tables may lie beside the archive that they came in
	}

	const probes = 8 // some may be damaged, or lack labels
	step := max(len(f.parquet)/probes, 1)
	for i := len(f.parquet) - 1; i >= 0; i -= step {
		if labeled, _ := f.hasLabels(f.parquet[i]); labeled {
			return true
		}
	}
	return false
}

func (f *Folder) firstArchiveHasImages(ctx context.Context) bool {
	var inner Folder
	_ = inner.addArchive(ctx, filepath.Join(f.root, f.archives[0])) // the reader of the data reports damage
	return inner.hasImages
}

// Parts returns the splits of such a folder. Parts are named as tables are.
func (f *Folder) Parts(ctx context.Context) Layout {
	parts := f.archives
	if len(parts) == 0 {
		parts = f.parquet
	}
	outline := &Folder{}
	for _, name := range parts {
		outline.insert(name, false)
	}

	l := outline.Tables()
	if len(l.Splits) == 0 && l.Ambiguous == "" {
		l = f.splitsInArchives(ctx)
	}
	for _, split := range []string{splitname.Validation, splitname.Test} {
		if name := l.Splits[split]; name != "" && len(f.archives) == 0 && f.lacksLabels(name) {
			l.Unlabeled = append(l.Unlabeled, name)
			delete(l.Splits, split)
		}
	}
	if names := outline.tableNames(); len(l.Splits) == 0 && len(names) == 1 && f.hasImages { // such as those of a README
		l.Splits = map[string]string{splitname.Train: names[0]}
	}
	return l
}

// splitsInArchives returns the splits that are folders within the archives. It reads only the first archive if that shows none.
func (f *Folder) splitsInArchives(ctx context.Context) Layout {
	var inner Folder
	isSplit := func(name string) bool { return splitname.Of(name) != "" }
	for _, name := range f.archives {
		_ = inner.addArchive(ctx, filepath.Join(f.root, name)) // the reader of the data reports damage
		if top := inner.unwrapped(nil); !slices.ContainsFunc(append(top.classes(), strings.Split(top.path, "/")...), isSplit) {
			return Layout{}
		}
	}

	l := inner.images(func(split *Folder) bool { return split.hasLabelFiles })
	if len(l.Splits)+len(l.Unlabeled) < 2 {
		return Layout{Ambiguous: l.Ambiguous}
	}
	l.InArchives = true
	return l
}

// OfNames returns the splits that the names of the files in one folder show: those of images in parts, or else of tables.
func OfNames(names []string, images bool) Layout {
	archives := images && slices.ContainsFunc(names, IsArchive)
	outline := &Folder{}
	for _, name := range names {
		switch {
		case !images:
			outline.add(name, false)
		case IsArchive(name), !archives && filepath.Ext(name) == ".parquet":
			outline.insert(name, false)
		}
	}
	return outline.Tables()
}

// lacksLabels reports whether no image in the Parquet files of a split has a class. Errors are left to the reader of the data.
func (f *Folder) lacksLabels(split string) bool {
	return !slices.ContainsFunc(f.parquet, func(name string) bool {
		if matches, _ := pathscope.Match(split, name); !matches && name != split {
			return false
		}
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
