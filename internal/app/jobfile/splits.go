package jobfile

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/format/splitname"
	"github.com/lockstep-ml/lockstep/internal/input/layout"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// contents describes the data in FILE, if that is a folder or an archive.
type contents struct {
	layout.Contents
	known bool
	parts []string // all of its data, whether the job reads them or not
}

// source is the name of an automatic job and its splits, as values of a job file. A split may be nil.
type source struct {
	name                    string
	train, test, validation any
	imageParts              bool
}

// source returns the data of the one-line command.
func (f *File) source() source {
	field := func(split string) any { return f.folder.Field(f.Path, split) }
	s := source{f.jobName(), field(splitname.Train), field(splitname.Test), field(splitname.Validation), f.folder.ImageParts}
	if f.Auto.Test != "" {
		s.test = f.Auto.Test
	}
	return s
}

// within returns the path of something in the folder FILE.
func (f *File) within(name string) string { return layout.Within(f.Path, name) }

// trainPath returns FILE, or its training split.
func (f *File) trainPath() string {
	name, _ := f.source().train.(string)
	return cmp.Or(name, f.Path)
}

// localPath returns where FILE is on this machine, if it is data.
func (f *File) localPath() string { return f.local(f.Path) }

func (f *File) local(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(f.DataRoot, name)
}

// sameFile reports whether two paths or patterns name the same first file.
func sameFile(a, b string) bool {
	stat := func(name string) os.FileInfo {
		if matches, _ := filepath.Glob(name); len(matches) > 0 { // it need not be a pattern
			name = matches[0]
		}
		info, _ := os.Stat(name) // nil is no file
		return info
	}
	return os.SameFile(stat(a), stat(b))
}

// namesArchives reports whether FILE is an archive, or a pattern that matches only archives.
func (f *File) namesArchives() bool {
	matches, _ := filepath.Glob(f.localPath()) // it need not be a pattern
	isOther := func(name string) bool { return !layout.IsArchive(name) }
	return layout.IsArchive(f.Path) || len(matches) > 0 && !slices.ContainsFunc(matches, isOther)
}

// isFolder reports whether FILE is a folder or an archive.
func (f *File) isFolder() bool {
	return f.namesArchives() || slices.ContainsFunc([]string{f.Path, f.localPath()}, func(name string) bool {
		info, err := os.Stat(name)
		return err == nil && info.IsDir()
	})
}

// isImages reports whether FILE is a folder or an archive, and not known to hold tables.
func (f *File) isImages() bool { return f.isFolder() && !f.folder.Tables }

// sets reports whether an override has one of these paths.
func (f *File) sets(paths ...string) bool {
	return slices.ContainsFunc(f.Overrides, func(set string) bool {
		field, _, _ := strings.Cut(set, "=")
		return slices.Contains(paths, strings.TrimSpace(field))
	})
}

// findSplits looks into FILE if it is a folder or an archive, unless overrides say how to read it.
func (f *File) findSplits(ctx context.Context) error {
	if f.folder.known || !f.IsData() || !f.isFolder() || f.sets("data", "data.name", "data.format", "data.train", "data.train.path", "data.train.under") {
		return nil
	}
	if f.Auto.Target != "" && f.namesArchives() {
		return fmt.Errorf("%s: %w", f.Path, layout.ErrNoColumns)
	}
	f.folder.known = true
	top, err := layout.Read(ctx, f.localPath())
	if err != nil { // the reader of the data reports it
		return ctx.Err()
	}
	a := f.Auto
	f.folder.Contents = top.Contents(ctx, layout.Hints{Column: a.Target+a.User != "", SetsTarget: f.sets("data.target"), NoImages: a.Prompt+a.Answer != "" || a.Anomalies,
		Ordered: a.Time+a.User != "" || a.Horizon != 0 || f.sets("data.time", "data.horizon")})
	if f.folder.Err != nil {
		f.folder.known = false // so that every call fails
		return fmt.Errorf("%s: %w", f.Path, f.folder.Err)
	}
	if warning := f.folder.Ambiguity(f.Path); warning != "" { // before the data are read, because it may explain their error
		display.Warn(f.Warnings(), "lockstep: "+display.OneLine(warning))
	}
	f.noteParts()
	f.dropReplacedSplits()
	f.dropUnlabeledTables(ctx)
	return ctx.Err()
}

// noteParts lists the data of the folder. A JSON file that is not a split may be the study or trace of an earlier command.
func (f *File) noteParts() {
	c := &f.folder
	others := slices.DeleteFunc(slices.Clone(c.Unused), func(name string) bool { return path.Ext(name) == ".json" })
	for _, name := range slices.Concat(slices.Sorted(maps.Values(c.Splits)), c.Unlabeled, others) {
		c.parts = append(c.parts, f.within(name))
	}
}

// Folder returns the data in FILE if that is a folder of splits, including those that its job leaves out. spec may be nil.
func (f *File) Folder(spec *job.Spec, root string) outfile.Input {
	if spec == nil {
		return nil
	}
	return outfile.Data("the folder's data", spec.Data, root, f.folder.parts...)
}

// dropReplacedSplits leaves out the splits of the folder for which the command line has others.
func (f *File) dropReplacedSplits() {
	c, a := &f.folder, f.Auto
	drop := func(split string, byFlag bool) {
		if field := "data." + split; c.Splits[split] != "" && (byFlag || f.sets(field, field+".path", field+".fraction", field+".folds")) {
			c.Unused = append(c.Unused, c.Splits[split])
			delete(c.Splits, split)
		}
	}
	drop(splitname.Test, a.Test != "")
	drop(splitname.Validation, a.Group+a.SplitTime != "" && f.source().test != nil)
	if a.Test != "" && sameFile(f.local(a.Test), f.local(f.within(c.Splits[splitname.Validation]))) { // the test must not choose the model
		delete(c.Splits, splitname.Validation)
	}
}

// dropUnlabeledTables leaves out the held-out tables that lack a target.
func (f *File) dropUnlabeledTables(ctx context.Context) {
	c := &f.folder
	if !c.Tables || len(c.Splits) == 0 {
		return
	}
	if spec, _, err := f.Decode(); err == nil && spec.Has("data.target") {
		c.DropUnlabeled(ctx, f.Path, spec.Data, f.DataRoot, draft.Texts(spec.Value("data.target")))
	}
}

// reportSplits tells the user which parts of a folder are used for what, and which are not.
func (f *File) reportSplits() {
	c := f.folder
	say := func(format string, args ...any) {
		fmt.Fprintln(f.Warnings(), "lockstep:", display.OneLine(fmt.Sprintf(format, args...)))
	}
	var used []string
	for _, s := range [][2]string{{splitname.Train, "training"}, {splitname.Validation, "validation"}, {splitname.Test, "the test"}} {
		if name := c.Splits[s[0]]; name != "" {
			used = append(used, name+" for "+s[1])
		}
	}
	if len(used) > 0 {
		say("%s: using %s", f.Path, strings.Join(used, ", "))
	}
	for _, warning := range c.Warnings(f.Path) {
		say("%s", warning)
	}
}
