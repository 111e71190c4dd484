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
	"github.com/lockstep-ml/lockstep/internal/app/jobfile/layout"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/splitname"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// contents describes the data in FILE, if that is a folder or an archive.
type contents struct {
	layout.Layout
	known      bool
	images     bool // it has images in several subfolders, or in parts
	imageParts bool
	tables     bool     // it is read as tables
	parts      []string // all of its data, whether the job reads them or not
}

// source is the name of an automatic job and its splits, as values of a job file. A split may be nil.
type source struct {
	name                    string
	train, test, validation any
	imageParts              bool
}

// source returns the data of the one-line command.
func (f *File) source() source {
	field := func(split string) any {
		switch name := f.folder.Splits[split]; {
		case name == "":
			return nil
		case layout.IsArchive(f.Path):
			return map[string]string{"path": f.Path, "under": name}
		default:
			return f.within(name)
		}
	}
	s := source{f.jobName(), field(splitname.Train), field(splitname.Test), field(splitname.Validation), f.folder.imageParts}
	if s.train == nil {
		s.train = f.Path
	}
	if f.Auto.Test != "" {
		s.test = f.Auto.Test
	}
	return s
}

// within returns the path of something in the folder FILE.
func (f *File) within(name string) string { return path.Join(filepath.ToSlash(f.Path), name) }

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
func (f *File) isImages() bool { return f.isFolder() && !f.folder.tables }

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
	f.folder.known = true
	top, err := layout.Read(ctx, f.localPath())
	if err != nil { // the reader of the data reports it
		return ctx.Err()
	}
	a := f.Auto
	f.folder.imageParts = a.Target+a.User+a.Prompt+a.Answer == "" && !a.Anomalies && !f.sets("data.target") && top.HasParts(ctx)
	f.folder.images = top.HasClasses() || f.folder.imageParts
	f.folder.tables = top.HasTables() && (a.Target+a.User != "" || f.sets("data.target") || !f.folder.images)
	switch {
	case f.folder.imageParts:
		f.folder.Layout = top.Parts()
	case !f.folder.tables && a.Target+a.User == "":
		f.folder.Layout = top.Images()
	case a.Time+a.User == "" && a.Horizon == 0 && !f.sets("data.time", "data.horizon"): // forecasts and recommenders hold out the newest rows
		f.folder.Layout = top.Tables()
	}
	if why := f.folder.Ambiguous; why != "" { // before the data are read, because it may explain their error
		fmt.Fprintln(f.Warnings(), "lockstep: warning:", display.OneLine(f.Path+" is read as a whole, because it "+why))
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

// dropUnlabeledTables leaves out the held-out tables that lack a target, as those of competitions do.
// Errors are left to the reader of the data.
func (f *File) dropUnlabeledTables(ctx context.Context) {
	c := &f.folder
	if !c.tables || len(c.Splits) == 0 {
		return
	}
	spec, _, err := f.Decode()
	if err != nil || !spec.Has("data.target") {
		return
	}
	given, ok := spec.Data.Options.(*dataset.CSV)
	for _, split := range []string{splitname.Validation, splitname.Test} {
		if !ok || c.Splits[split] == "" {
			continue
		}
		options := *given
		options.Target, options.Targets, options.Columns, options.Inputs, options.HFFeatures = "", nil, nil, nil, true
		data := dataset.Spec{Format: spec.Data.Format, Scope: spec.Data.Scope, Options: &options, Train: dataset.Files{Path: f.within(c.Splits[split])}}
		if t, err := dataset.Profile(ctx, data, f.DataRoot); err == nil && !hasValues(t, draft.Texts(spec.Value("data.target"))) {
			c.Unlabeled = append(c.Unlabeled, c.Splits[split])
			delete(c.Splits, split)
		}
	}
}

// hasValues reports whether a table has a value in any of some columns.
func hasValues(t *profile.Table, columns []string) bool {
	return slices.ContainsFunc(t.Columns, func(c profile.Column) bool {
		return c.Missing < t.Rows && slices.ContainsFunc(columns, func(name string) bool { return unicode15.EqualFold(name, c.Name) })
	})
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
	lack := "no subfolder of a training class"
	if c.tables {
		lack = "no values of the target"
	} else if c.imageParts {
		lack = "no labels"
	}
	for _, name := range c.Unlabeled {
		say("warning: %s is left out, because it has %s; `lockstep predict` can label it afterwards", f.within(name), lack)
	}
	if len(c.Unused) > 0 {
		say("warning: %s: left out %s; only its splits are read", f.Path, suggest.Shortened(c.Unused))
	}
	if c.Doubtful != "" {
		say("warning: %s counts as one class; if its subfolders are the classes, add %s", f.within(c.Doubtful), remedy.Set("data.train.under", c.Doubtful))
	}
}
