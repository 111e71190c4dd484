// Package autojob generates the job for a one-line command, which trains without a job file, such as `lockstep train
// sales.csv --target units --time day`. The commands, the Python and Go functions that run them, Uploads.Describe and
// the web UI all get their job from this package. The generated job leaves the model and the training settings open,
// and package resolve fills them in from the data.
package autojob

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// Flags holds the command-line flags that describe the task, for a table, a folder of images, or the data of a language
// model. A flag can list several columns, separated by commas.
type Flags struct {
	Target, Test, Time, By    string
	Known, Group, SplitTime   string
	Period, Combine, Gaps     string
	User, Item, Rating        string
	Quantiles                 []float64
	Horizon                   int
	TextEncoder, ImageEncoder string
	Anomalies                 bool
	Model, Prompt, Answer     string // the model to fine-tune, and the prompt and answer columns for a language model
}

// Command describes a training command that has no job file, together with what is known about its data.
type Command struct {
	Flags
	Path      string // the path of the data, as it is written in the job
	Name      string // the name of the job
	Overrides []string
	// IsFolder is true if the data path is a folder or an archive. The next field, Contents, then describes the train,
	// validation and test splits in it. Contents is never nil.
	IsFolder bool
	Contents *inventory.Contents
	// Columns lists the table's column names, if they are known. A flag value that equals a column name is not split at
	// commas.
	Columns []string
	// ModelClassifies, if not nil, opens the model that --model names, and reports whether it can predict classes. Text
	// files in subfolders are a corpus for a language model, but labeled records for an encoder.
	ModelClassifies func() bool
}

// Error describes a mistake in a command, with a hint on how to fix it.
type Error struct{ Message, Hint string }

func (e Error) Error() string { return e.Message + "; " + e.Hint }

// Sets reports whether any of the path=value overrides sets one of the given job fields.
func Sets(overrides []string, paths ...string) bool {
	return slices.ContainsFunc(overrides, func(set string) bool {
		field, _, _ := strings.Cut(set, "=")
		return slices.Contains(paths, strings.TrimSpace(field))
	})
}

// FindSplits detects the splits in the data folder and stores them in Contents. The argument is the folder's path on
// this machine.
func (c *Command) FindSplits(ctx context.Context, local string) error {
	if c.Target != "" && inventory.NamesArchives(local) {
		return fmt.Errorf("%s: %w", c.Path, inventory.ErrNoColumns)
	}
	top, err := inventory.Read(ctx, local)
	if err != nil { // Leave read errors to the dataset reader, which reports them later.
		return ctx.Err()
	}

	*c.Contents = top.Contents(ctx, c.Path, inventory.Hints{
		Column:     c.Target+c.User != "",
		SetsTarget: Sets(c.Overrides, "data.target"),
		NoImages:   c.Prompt+c.Answer != "" || c.Anomalies,
		Language:   c.NamesModel() && c.Target == "" && !Sets(c.Overrides, "data.target"),
		Ordered:    c.Time+c.User != "" || c.Horizon != 0 || Sets(c.Overrides, "data.time", "data.horizon"),
		Texts:      top.HasTextClasses() && c.classifiesTexts(),
	})
	if err := c.Contents.Err; err != nil {
		return fmt.Errorf("%s: %w", inventory.Subject(c.Path), err)
	}
	return nil
}

// classifiesTexts reports whether the command would take the subfolders of text files for classes. If it names a
// column, the text files are tables instead.
func (c *Command) classifiesTexts() bool {
	if c.Target+c.User+c.Time+c.Prompt+c.Answer != "" || c.Anomalies || Sets(c.Overrides, "data.target", "model") {
		return false
	}
	return c.Model == "" || c.ModelClassifies != nil && c.ModelClassifies()
}

// Split returns the job file value that selects the files of a split, or nil if the split has no files.
func (c *Command) Split(name string) any {
	if name == inventory.Test && c.Test != "" {
		return c.Test
	}
	return c.Contents.Field(c.Path, name)
}

// TrainPath returns the path of the training split, or Path if the split has no path of its own.
func (c *Command) TrainPath() string {
	if name, ok := c.Split(inventory.Train).(string); ok {
		return name
	}
	return c.Path
}

// IsImages reports whether the command's data are assumed to be images. That is the case for any folder or archive that
// is not known to hold tables or text files.
func (c *Command) IsImages() bool { return c.IsFolder && !c.Contents.Tables && !c.Contents.Texts }

// HasLabels reports whether the data have something to predict: a target column, word tags, or class folders.
func (c *Command) HasLabels() bool {
	return c.Target != "" || Sets(c.Overrides, "data.target") || c.IsImages() || c.Contents.Texts || dataset.IsCoNLL(c.TrainPath())
}

// DropReplacedSplits discards the splits that were detected in the folder but that the command's flags or overrides
// replace. The callback maps a path in the job to a path on this machine.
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
	// If --test names the files that were detected as the folder's validation split, do not also validate on them. The
	// test set must not influence model selection.
	if c.Test != "" && sameFile(local(c.Test), local(inventory.Within(c.Path, splits[inventory.Validation]))) {
		delete(splits, inventory.Validation)
	}
}

// DropUnlabeled discards the validation and test tables that have no target values, as is usual in competitions. The
// dataset spec determines how the tables are read. Read errors are ignored here, because the dataset reader reports
// them later.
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
		// All targets are -1, as in the test sets of GLUE. That means "no label", unless the training data use negative
		// values too.
		if len(held) > 0 {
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

// hasNegativeValues reports whether -1 is an ordinary value of a target column, and not a marker for a missing label.
func hasNegativeValues(c profile.Column) bool {
	return !inventory.HasNoLabel(c.LowClasses, nil) && (hasMinusOne(c) || c.Numbers != nil && c.Numbers.Low < 0)
}

// sameFile reports whether two paths refer to the same file. A glob pattern stands for its first match.
func sameFile(a, b string) bool {
	stat := func(name string) os.FileInfo {
		if matches, _ := filepath.Glob(name); len(matches) > 0 { // The name may be a plain path, so ignore pattern errors.
			name = matches[0]
		}
		info, _ := os.Stat(name) // On an error the result is nil, which stands for no file.
		return info
	}
	return digest.SameFile(stat(a), stat(b))
}
