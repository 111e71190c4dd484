package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// Hints holds the parts of a user's command that affect how a data folder is read.
type Hints struct {
	Column     bool // A command-line flag names the target column, or the column of user IDs for a recommender.
	SetsTarget bool // An override sets data.target.
	NoImages   bool // The task does not read images from archives or Parquet files.
	Language   bool // The data are for a language model, unless they turn out to be images or tagged words.
	Ordered    bool // The task holds out the newest rows, as forecasting and recommendation do.
	Texts      bool // The subfolders of text files that [Folder.HasTextClasses] has found are meant as classes.
}

// Contents describes how a folder or an archive is read. The zero value means that all of it is training data. The
// methods take the folder's path as it is written in the job.
type Contents struct {
	Layout
	Images     bool // whether the folder has images in several subfolders, or in archives or Parquet files
	ImageParts bool
	Tables     bool  // whether the folder is read as tables
	Texts      bool  // whether the folder has a subfolder of text files for each class
	Err        error // why the folder cannot be read, or nil; the caller prefixes the message with the path
}

// ErrNoColumns means that the user named a target column for archives of images, which have no columns. The user should
// omit the target.
var ErrNoColumns = errors.New(`archives are read as images, which have no columns; leave out the target. ` +
	`The class of an image is its folder, its .cls file, or "label", "cls", "class" or "category" in its .json file; rename any other key`)

// Contents decides whether the folder is read as images, as text files or as tables, and finds its splits.
func (f *Folder) Contents(ctx context.Context, folder string, h Hints) (c Contents) {
	// If no file has a known extension, as with wiki.train.raw, treat the unknown files as tables. The readers detect
	// their format from the content.
	if len(f.tables)+len(f.archives) == 0 && !f.hasImages && (h.Column || h.SetsTarget || h.Language) {
		f.tables, f.unknown = f.unknown, nil
	}
	c.ImageParts = !h.Column && !h.SetsTarget && !h.NoImages && f.HasParts(ctx)
	c.Images = f.HasClasses() || c.ImageParts
	c.Tables = len(f.tables) > 0 && (h.Column || h.SetsTarget || !c.Images)
	switch arrows := ofClass(f.unread, filekind.Arrow); {
	case h.Texts && !c.Images && f.isArchive:
		c.Err = errors.New("is an archive of text files, but only images are read from archives; unpack it, and name the folder instead")
	case h.Texts && !c.Images:
		c.Layout, _ = f.texts.classFolders()
		c.Texts, c.Tables = true, false
	case len(arrows) > 0 && !c.Images && !slices.ContainsFunc(f.tables, func(name string) bool { return stemOf(name) != "state" }):
		c.Err = f.arrowError(folder, arrows)
	case h.Language && len(f.documents) > 0 && len(f.tables)+len(f.archives) == 0 && !f.hasImages:
		c.Err = fmt.Errorf("has no data files, only documents such as %s. To train on their text, select them with a pattern, such as '%s'",
			f.documents[0], Within(folder, "**/*"+filekind.Extension(f.documents[0])))
	case c.ImageParts:
		c.Layout = f.Parts(ctx)
	case h.Column && !c.Tables && !c.Images && len(f.archives) > 0 && f.firstArchiveHasImages(ctx):
		c.Err = ErrNoColumns
	case !c.Tables && !h.Column:
		c.Layout = f.Images()
	default:
		c.Layout = f.tableSplits(h)
		if len(c.placeholders) > 0 {
			c.Err = fmt.Errorf("contains %s, which looks like a sample submission whose labels are placeholders. Move it out of the "+
				"folder, or name the training files instead of the folder", c.placeholders[0])
		} else if h.Language {
			c.Err = c.nameFormats(f.tables)
			c.Unused = append(c.Unused, withShardsJoined(filter(f.documents, func(name string) bool { return !c.reads(name) }))...)
		} else if len(c.Splits) == 0 && c.doubt == "" {
			c.doubt = f.besideTable(ctx, folder)
		}
	}

	if c.Ambiguous != "" {
		c.Err = errors.New(c.Ambiguous)
	}
	return c
}

// arrowError returns an error that explains how to convert the folder's Arrow files to Parquet. It has one command for
// each dataset that save_to_disk wrote, or else for each file.
func (f *Folder) arrowError(folder string, arrows []string) error {
	const maxLines = 3
	var lines []string
	for _, name := range arrows {
		line := filekind.Of(name).AdviceFor(Within(folder, name))
		if slices.Contains(f.tables, path.Join(path.Dir(name), "state.json")) {
			saved := Within(folder, path.Dir(name))
			out := strings.ReplaceAll(path.Dir(name), "/", "_")
			if out == "." {
				out = cmp.Or(SplitOf(path.Base(saved)), "data")
			}
			line = fmt.Sprintf("convert it in Python: `datasets.load_from_disk(%q).to_parquet(%q)`", saved, out+filekind.Parquet.Extension())
		}
		lines = slices.Compact(append(lines, line))
		if len(lines) > maxLines {
			lines[maxLines] = "and so on"
			break
		}
	}
	return errors.New("has Arrow files, which lockstep cannot read; convert them to Parquet:\n  " + strings.Join(lines, "\n  "))
}

// reads reports whether the named file belongs to any split.
func (l *Layout) reads(name string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(l.Splits)), func(split string) bool { return Matches(split, name) })
}

// tableSplits returns the splits of a folder of tables or texts. Each is a file, a pattern or a subfolder.
func (f *Folder) tableSplits(h Hints) Layout {
	l, _ := f.splitsOf(f.tables)
	if h.Ordered && slices.ContainsFunc(l.Unused, isPlaceholder) { // In a competition, the test file has no targets.
		l.Unused = append(l.Unused, filter([]string{l.Splits[Validation], l.Splits[Test]}, func(name string) bool { return name != "" })...)
		l.Splits = map[string]string{Train: l.Splits[Train]}
	}
	isAll := len(l.Splits) == 1 && len(l.Unused) == 0
	// Read the folder as a whole in two cases. If it has images and only a training table, the image paths in the table
	// are relative to the folder. If the task is ordered by time, it holds out the newest rows and ignores the splits
	// that the names suggest.
	if isAll && f.hasImages || h.Ordered && len(l.Splits) != 1 {
		l = Layout{doubt: l.doubt}
	}

	if h.Language { // A language model reads only the files that a pattern selects.
		f.unknown = nil
	}
	files := slices.Concat(f.tables, f.unknown)
	if len(l.Splits) == 0 && !h.Ordered {
		l.Ambiguous = cmp.Or(l.Ambiguous, heldOutByExtension(files))
	}
	l.finish(files)
	if h.Ordered {
		l.notes = nil
	}
	if len(l.Splits) > 0 {
		l.Unused = append(l.Unused, withShardsJoined(f.unread)...)
	}
	return l
}

// heldOutByExtension detects a folder whose splits differ only by extension, such as adult.data and adult.test in the
// UCI repository. It returns the reason for rejecting such a folder, or "".
func heldOutByExtension(files []string) string {
	for _, name := range files {
		extension := path.Ext(name)
		train := strings.TrimSuffix(name, extension) + ".data"
		if isHeldOut(extension) && slices.Contains(files, train) {
			return "has " + name + " beside " + train + "; rename the two files to train.csv and test.csv" +
				remedy.OnCommandLine("you can also name "+train+" instead of the folder, and the held-out file with --test")
		}
	}
	return ""
}

// nameFormats makes sure that the path or pattern of each split ends in a file extension, from which the reader for
// language models infers the format.
func (l *Layout) nameFormats(files []string) error {
	if len(l.Splits) == 0 && l.Ambiguous == "" {
		l.Splits = map[string]string{Train: ""}
	}

	for _, split := range slices.Sorted(maps.Keys(l.Splits)) {
		some := matching(l.Splits[split], files)
		if filekind.Extension(l.Splits[split]) != "" || len(some) == 0 {
			continue
		}
		l.Splits[split] = patternOf(some, files)
		if l.Splits[split] == "" {
			return fmt.Errorf("has files of several formats: %s; select the files of one format with a pattern, such as '*%s', or specify the column to predict%s",
				suggest.Shortened(withShardsJoined(some)), filekind.Extension(some[0]), remedy.OnCommandLine("specify it with --target"))
		}
	}
	return nil
}

// Subject returns what a message calls the folder. The path "." would read as punctuation, and means nothing to a user
// who has chosen several files in the web UI.
func Subject(folder string) string {
	if folder == "." {
		return "the folder"
	}
	return folder
}

// Within joins a folder and a relative name into a slash-separated path.
func Within(folder, name string) string { return path.Join(filepath.ToSlash(folder), name) }

// Field returns the job file value that selects the files of a split, or nil if the split has no files.
func (c *Contents) Field(folder, split string) any {
	switch name := c.Splits[split]; {
	case name == "" && split == Train:
		return folder
	case name == "":
		return nil
	case filekind.Is(folder, filekind.Tar), c.InArchives:
		return map[string]string{"path": folder, "under": name}
	default:
		return Within(folder, name)
	}
}

// Ambiguity returns a warning if the whole folder is used for training although the user may not intend that. Otherwise
// it returns "".
func (c *Contents) Ambiguity(folder string) string {
	if c.doubt == "" {
		return ""
	}
	return "warning: " + Subject(folder) + " is read as a whole, because it " + c.doubt
}

// Summary returns a message that lists which data are used for which split, or "" if there is nothing to list.
func (c *Contents) Summary() string {
	var used []string
	for _, s := range [][2]string{{Train, "training"}, {Validation, "validation"}, {Test, "the test"}} {
		if name := c.Splits[s[0]]; name != "" {
			used = append(used, name+" for "+s[1])
		}
	}

	switch {
	case len(used) > 0:
		return "using " + strings.Join(used, ", ")
	case len(c.Whole) == 0:
		return ""
	case c.Tables || c.ImageParts:
		return "using " + suggest.Shortened(c.Whole) + " for training"
	}
	classes := map[string]bool{}
	for _, name := range c.Whole {
		classes[unicode15.NFC.String(name)] = true
	}
	return "using the folders " + suggest.Shortened(slices.Sorted(maps.Keys(classes))) + " as classes"
}

// Warnings returns warnings about the data in the folder that are left out or may be misinterpreted.
func (c *Contents) Warnings(folder string) (all []finding.Finding) {
	lack := "no subfolder that is named after a training class"
	if c.Tables {
		lack = "no values of the target"
	} else if c.ImageParts {
		lack = "no labels"
	}

	for _, name := range c.Unlabeled {
		all = append(all, finding.Finding{Kind: finding.LeftOut, Problem: Within(folder, name) + " is left out, because it has " + lack, Remedy: "`lockstep predict` can label it afterwards"})
	}
	if len(c.Unused) > 0 {
		all = append(all, finding.Finding{Kind: finding.LeftOut, Problem: Subject(folder) + ": left out " + suggest.Shortened(c.Unused) + "; only its splits are read"})
	}
	if c.Doubtful != "" {
		all = append(all, finding.Finding{Kind: finding.Ambiguous, Place: finding.At("data.train"), Problem: Within(folder, c.Doubtful) + " counts as one class",
			Remedy: "if its subfolders are the classes, add " + remedy.Set("data.train.under", c.Doubtful)})
	}
	for _, note := range c.notes {
		note.Problem = Subject(folder) + ": " + note.Problem
		all = append(all, note)
	}
	return all
}
