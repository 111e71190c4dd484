package layout

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/splitname"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
)

// Hints are what a user has said about a job, as far as it decides how a folder is read.
type Hints struct {
	Column     bool // a flag names a column to predict, or one of users
	SetsTarget bool // an override sets data.target
	NoImages   bool // the task reads no images in parts
	Ordered    bool // the task holds out the newest rows, as forecasts and recommenders do
}

// Contents says how a folder or an archive is read. The zero value reads it as a whole.
// The parameter folder of its methods is the path that the job gives it.
type Contents struct {
	Layout
	Images     bool // it has images in several subfolders, or in parts
	ImageParts bool
	Tables     bool  // it is read as tables
	Err        error // why it cannot be read, to follow its path; or nil
}

// ErrNoColumns means that a column was named for images in archives: leave it out.
var ErrNoColumns = errors.New(`archives are read as images, which have no columns; leave out the target. ` +
	`The class of an image is its folder, its .cls file, or "label", "cls", "class" or "category" in its .json file; rename any other key`)

// Contents decides whether the folder is read as images or as tables, and finds its splits.
func (f *Folder) Contents(ctx context.Context, h Hints) (c Contents) {
	c.ImageParts = !h.Column && !h.SetsTarget && !h.NoImages && f.HasParts(ctx)
	c.Images = f.HasClasses() || c.ImageParts
	c.Tables = f.HasTables() && (h.Column || h.SetsTarget || !c.Images)
	switch {
	case c.ImageParts:
		c.Layout = f.Parts(ctx)
		if c.Ambiguous != "" {
			c.Err = errors.New(c.Ambiguous)
		}
	case h.Column && !c.Tables && !c.Images && len(f.archives) > 0 && f.firstArchiveHasImages(ctx):
		c.Err = ErrNoColumns
	case !c.Tables && !h.Column:
		c.Layout = f.Images()
	case !h.Ordered:
		c.Layout = f.Tables()
	}
	return c
}

// Within returns the path of something in a folder.
func Within(folder, name string) string { return path.Join(filepath.ToSlash(folder), name) }

// Field returns a split as a value of a job file, or nil if it has no files.
func (c *Contents) Field(folder, split string) any {
	switch name := c.Splits[split]; {
	case name == "" && split == splitname.Train:
		return folder
	case name == "":
		return nil
	case IsArchive(folder), c.InArchives:
		return map[string]string{"path": folder, "under": name}
	default:
		return Within(folder, name)
	}
}

// DropUnlabeled leaves out the held-out tables that lack the targets, as those of competitions do. data
// says how tables are read. Errors are left to the reader of the data.
func (c *Contents) DropUnlabeled(ctx context.Context, folder string, data dataset.Spec, root string, targets []string) {
	given, ok := data.Options.(*dataset.CSV)
	for _, split := range []string{splitname.Validation, splitname.Test} {
		if !ok || c.Splits[split] == "" {
			continue
		}
		options := *given
		options.Target, options.Targets, options.Columns, options.Inputs, options.HFFeatures = "", nil, nil, nil, true
		held := dataset.Spec{Format: data.Format, Scope: data.Scope, Options: &options, Train: dataset.Files{Path: Within(folder, c.Splits[split])}}
		if t, err := dataset.Profile(ctx, held, root); err == nil && !hasValues(t, targets) {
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

// Ambiguity returns the warning for Layout.Ambiguous, or "".
func (c *Contents) Ambiguity(folder string) string {
	if c.Ambiguous == "" {
		return ""
	}
	return "warning: " + folder + " is read as a whole, because it " + c.Ambiguous
}

// Warnings names the data that are left out, or may be misread.
func (c *Contents) Warnings(folder string) (all []string) {
	warn := func(format string, args ...any) { all = append(all, "warning: "+fmt.Sprintf(format, args...)) }
	lack := "no subfolder of a training class"
	if c.Tables {
		lack = "no values of the target"
	} else if c.ImageParts {
		lack = "no labels"
	}

	for _, name := range c.Unlabeled {
		warn("%s is left out, because it has %s; `lockstep predict` can label it afterwards", Within(folder, name), lack)
	}
	if len(c.Unused) > 0 {
		warn("%s: left out %s; only its splits are read", folder, suggest.Shortened(c.Unused))
	}
	if c.Doubtful != "" {
		warn("%s counts as one class; if its subfolders are the classes, add %s", Within(folder, c.Doubtful), remedy.Set("data.train.under", c.Doubtful))
	}
	return all
}
