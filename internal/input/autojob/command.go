// Package autojob writes the job of the one-line command, such as `lockstep train sales.csv --target units --time day`.
// The commands, the Python and Go functions that run them, Uploads.Describe and the web UI all get their job from here.
// The job leaves the model and the training open; package resolve completes it from the data.
package autojob

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/input/inventory"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
)

// Flags describe the task for a table, a folder of images, or the data of a language model. Several columns are separated by commas.
type Flags struct {
	Target, Test, Time, By    string
	Known, Group, SplitTime   string
	Period, Combine, Gaps     string
	User, Item, Rating        string
	Quantiles                 []float64
	Horizon                   int
	TextEncoder, ImageEncoder string
	Anomalies                 bool
	Model, Prompt, Answer     string // the model to fine-tune, and the columns that a language model reads
}

// Command is a one-line command, with what is known of its data.
type Command struct {
	Flags
	Path      string // the data, as the job names them
	Name      string // of the job
	Overrides []string
	// IsFolder says that Path is a folder or an archive. Contents then has its splits; it is never nil.
	IsFolder bool
	Contents *inventory.Contents
	// Columns are those of the table, if they are known. A flag that names one of them is not split at commas.
	Columns []string
}

// Error is a mistake in a command, with a line that says what to do.
type Error struct{ Message, Hint string }

func (e Error) Error() string { return e.Message + "; " + e.Hint }

// Sets reports whether an override has one of these paths.
func Sets(overrides []string, paths ...string) bool {
	return slices.ContainsFunc(overrides, func(set string) bool {
		field, _, _ := strings.Cut(set, "=")
		return slices.Contains(paths, strings.TrimSpace(field))
	})
}

// FindSplits fills in Contents from the folder, which is at local on this machine.
func (c *Command) FindSplits(ctx context.Context, local string) error {
	if c.Target != "" && inventory.NamesArchives(local) {
		return fmt.Errorf("%s: %w", c.Path, inventory.ErrNoColumns)
	}
	top, err := inventory.Read(ctx, local)
	if err != nil { // the reader of the data reports it
		return ctx.Err()
	}

	*c.Contents = top.Contents(ctx, c.Path, inventory.Hints{
		Column:     c.Target+c.User != "",
		SetsTarget: Sets(c.Overrides, "data.target"),
		NoImages:   c.Prompt+c.Answer != "" || c.Anomalies,
		Language:   c.NamesModel() && c.Target == "" && !Sets(c.Overrides, "data.target"),
		Ordered:    c.Time+c.User != "" || c.Horizon != 0 || Sets(c.Overrides, "data.time", "data.horizon"),
	})
	if err := c.Contents.Err; err != nil {
		return fmt.Errorf("%s: %w", c.Path, err)
	}
	return nil
}

// Split returns the files of a split as a value of a job file, or nil if it has none.
func (c *Command) Split(name string) any {
	if name == inventory.Test && c.Test != "" {
		return c.Test
	}
	return c.Contents.Field(c.Path, name)
}

// TrainPath returns Path, or its training split.
func (c *Command) TrainPath() string {
	if name, ok := c.Split(inventory.Train).(string); ok {
		return name
	}
	return c.Path
}

// IsImages reports whether Path is a folder or an archive, and not known to hold tables.
func (c *Command) IsImages() bool { return c.IsFolder && !c.Contents.Tables }

// HasLabels reports whether the data have something to predict: a column, tags, or the classes of images.
func (c *Command) HasLabels() bool {
	return c.Target != "" || Sets(c.Overrides, "data.target") || c.IsImages() || dataset.IsCoNLL(c.TrainPath())
}

// DropReplacedSplits leaves out the splits of the folder for which the command has others. local returns where a path of the job is.
func (c *Command) DropReplacedSplits(local func(string) string) {
	splits := c.Contents.Splits
	drop := func(split string, byFlag bool) {
		if field := "data." + split; splits[split] != "" && (byFlag || Sets(c.Overrides, field, field+".path", field+".fraction", field+".folds")) {
			c.Contents.Unused = append(c.Contents.Unused, splits[split])
			delete(splits, split)
		}
	}
	drop(inventory.Test, c.Test != "")
	drop(inventory.Validation, c.Group+c.SplitTime != "" && c.Split(inventory.Test) != nil)
	if c.Test != "" && sameFile(local(c.Test), local(inventory.Within(c.Path, splits[inventory.Validation]))) { // the test must not choose the model
		delete(splits, inventory.Validation)
	}
}

// DropUnlabeled leaves out the held-out tables that lack the targets, as those of competitions do. data
// says how tables are read. Errors are left to the reader of the data.
func (c *Command) DropUnlabeled(ctx context.Context, data dataset.Spec, root string, targets []string) {
	given, ok := data.Options.(*dataset.CSV)
	if !ok {
		return
	}
	options := *given
	options.Target, options.Targets, options.Columns, options.Inputs, options.HFFeatures = "", nil, nil, nil, true
	targetsIn := func(split string) ([]profile.Column, error) {
		files := dataset.Files{Path: inventory.Within(c.Path, c.Contents.Splits[split])}
		t, err := dataset.Profile(ctx, dataset.Spec{Format: data.Format, Scope: data.Scope, Options: &options, Train: files}, root)
		if err != nil {
			return nil, err
		}
		return slices.DeleteFunc(slices.Clone(t.Columns), func(c profile.Column) bool {
			return c.Missing >= t.Rows || !slices.ContainsFunc(targets, func(name string) bool { return unicode15.EqualFold(name, c.Name) })
		}), nil
	}

	for _, split := range []string{inventory.Validation, inventory.Test} {
		if c.Contents.Splits[split] == "" {
			continue
		}
		held, err := targetsIn(split)
		if err != nil || slices.ContainsFunc(held, func(c profile.Column) bool { return c.Distinct > 1 || !hasMinusOne(c) }) {
			continue
		}
		if len(held) > 0 { // all are -1, as in the test sets of GLUE
			if trained, err := targetsIn(inventory.Train); err != nil || slices.ContainsFunc(trained, hasNegativeValues) {
				continue
			}
		}
		c.Contents.Unlabeled = append(c.Contents.Unlabeled, c.Contents.Splits[split])
		delete(c.Contents.Splits, split)
	}
}

func hasMinusOne(c profile.Column) bool {
	return slices.ContainsFunc(c.Examples, func(e profile.Count) bool { return inventory.IsNoLabel(e.Value) })
}

// hasNegativeValues reports whether -1 is an ordinary value of a target.
func hasNegativeValues(c profile.Column) bool {
	return !inventory.HasNoLabel(c.LowClasses, nil) && (hasMinusOne(c) || c.Numbers != nil && c.Numbers.Low < 0)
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
	return digest.SameFile(stat(a), stat(b))
}
