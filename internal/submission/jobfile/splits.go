package jobfile

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/jobinput/autojob"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// contents describes the splits and other data files that were found in File.Path, if that is a folder or an archive.
type contents struct {
	inventory.Contents
	known bool
	parts []string // parts lists the paths of all data in the folder, including the parts that the job does not read.
}

// within returns the path of an entry in the folder f.Path.
func (f *File) within(name string) string { return inventory.Within(f.Path, name) }

// localPath returns the location of the data at f.Path on this machine, resolved against the data root.
func (f *File) localPath() string { return f.local(f.Path) }

func (f *File) local(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(f.DataRoot, name)
}

// isFolder reports whether f.Path is a folder or an archive.
func (f *File) isFolder() bool {
	return inventory.NamesArchives(f.localPath()) || slices.ContainsFunc([]string{f.Path, f.localPath()}, func(name string) bool {
		info, err := os.Stat(name)
		return err == nil && info.IsDir()
	})
}

// sets reports whether the user has overridden any of the given job fields.
func (f *File) sets(paths ...string) bool { return autojob.Sets(f.Overrides, paths...) }

// findSplits looks for the training, validation and test splits in f.Path, if that is a folder or an archive. It does
// nothing if the user's overrides already specify how to read the data.
func (f *File) findSplits(ctx context.Context) error {
	if f.folder.known || !f.IsData() || !f.isFolder() || f.sets("data", "data.name", "data.format", "data.train", "data.train.path", "data.train.under") {
		return nil
	}
	c := f.command()
	c.ModelClassifies = func() bool { return f.modelClassifies(ctx) }
	if err := c.FindSplits(ctx, f.localPath()); err != nil {
		return cmp.Or(ctx.Err(), usererr.Usage(err))
	}
	f.folder.known = true
	// Warn about an ambiguous layout before the data is read, because it may explain why reading fails.
	if warning := f.folder.Ambiguity(f.Path); warning != "" {
		display.Warn(f.Warnings(), "lockstep: "+display.OneLine(warning))
	}
	f.noteParts()
	c.DropReplacedSplits(f.local)
	f.dropUnlabeledTables(ctx)
	return ctx.Err()
}

// noteParts records the paths of all data in the folder, so that no output file overwrites them. It leaves out JSON
// files that are not splits, because they may be search results or traces from an earlier command.
func (f *File) noteParts() {
	c := &f.folder
	others := slices.DeleteFunc(slices.Clone(c.Unused), func(name string) bool { return filekind.Is(name, filekind.JSON) })
	for _, name := range slices.Concat(slices.Sorted(maps.Values(c.Splits)), c.Unlabeled, others) {
		c.parts = append(c.parts, f.within(name))
	}
}

// Folder returns the data in the folder f.Path as an input that outfile.Guard protects from being overwritten. That
// includes splits that the job does not use. Folder returns nil if spec is nil.
func (f *File) Folder(spec *job.Spec, root string) outfile.Input {
	if spec == nil {
		return nil
	}
	return outfile.Data("the folder's data", spec.Data, root, f.folder.parts...)
}

// dropUnlabeledTables removes validation and test tables from the job if they lack the target column.
func (f *File) dropUnlabeledTables(ctx context.Context) {
	c := &f.folder
	if !c.Tables || len(c.Splits) == 0 {
		return
	}
	if spec, _, err := f.Decode(); err == nil && spec.Has("data.target") {
		f.command().DropUnlabeled(ctx, spec.Data, f.DataRoot, draft.Texts(spec.Value("data.target")))
	}
}

// reportSplits prints which file or subfolder is used for each split, and warns about data that is not used.
func (f *File) reportSplits() {
	say := func(line string) { fmt.Fprintln(f.Warnings(), "lockstep:", display.OneLine(line)) }
	if summary := f.folder.Summary(); summary != "" {
		say(f.Path + ": " + summary)
	}
	for _, warning := range f.folder.Warnings(f.Path) {
		say("warning: " + warning.Error())
	}
}
