package jobfile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/jobinput/autojob"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Auto holds the flags, such as --target, with which a command derives a job directly from data, without a job file.
type Auto = autojob.Flags

// IsData reports whether f.Path refers to training data instead of a job file.
func (f *File) IsData() bool {
	if f.Auto == nil || f.Content != nil || filekind.Is(f.Path, filekind.Job) {
		return false
	}
	if _, err := os.Stat(f.Path); err != nil {
		// The path is not a local file. It may be a glob pattern, a URL, or a path relative to --data-root.
		return f.Auto.Target+f.Auto.User+f.Auto.Model != "" || f.Auto.Anomalies || inventory.NamesArchives(f.localPath()) || f.DataRoot != "" && (filekind.Is(f.Path, filekind.CSV) || f.isFolder())
	}
	// With --model, treat any remaining file except JSON as data. We cannot tell data from a job file by its content
	// here, because a plain text may have lines that look like job fields.
	return f.isFolder() || IsTable(f.Path) || f.Auto.Model != "" && !filekind.Is(f.Path, filekind.JSON)
}

// Text returns the content of the job file. If f.Path refers to data, it returns a job file that is generated from the
// command's flags.
func (f *File) Text() ([]byte, error) {
	if f.Content != nil {
		return f.Content, nil
	}
	if err := refuseHubData(f.Path); err != nil {
		return nil, err
	}
	if f.isUnusedPattern() {
		return nil, usererr.Usage(usererr.Hint(fmt.Errorf("%s is a wildcard pattern, but patterns can only match tables or archives, not job files or folders of images", f.Path),
			"for tables, add --target COLUMN; for images, sort them into train/CLASS and test/CLASS, and name the folder that holds both"))
	}
	if !f.IsData() {
		text, err := os.ReadFile(f.Path)
		// Prefix the error with "job file" only if the file has the extension of one. Otherwise the user may have meant
		// a table.
		if err != nil && filekind.Is(f.Path, filekind.Job) {
			err = fmt.Errorf("job file: %w", err)
		}
		return text, err
	}
	if err := cmp.Or(f.checkArchive(), f.checkModelFile()); err != nil {
		return nil, err
	}
	text, err := f.command().Text()
	if errors.Is(err, autojob.ErrNoTarget) {
		return nil, usererr.Hint(fmt.Errorf("%s is not a job file, so %w", f.Path, err),
			"`lockstep data "+remedy.ShellPath(f.localPath())+"` lists the columns"+
				remedy.OnCommandLine("you can also train without a target: use --anomalies to find unusual rows, "+
					"--user and --item to train a recommender, or --model to fine-tune a language model"))
	}
	return text, withHint(err)
}

// isUnusedPattern reports whether f.Path is a glob pattern, but no flag such as --target specifies how to train on the
// matching files.
func (f *File) isUnusedPattern() bool {
	_, pattern := (*pathscope.Scope)(nil).Glob("", f.Path)
	return pattern != "" && f.Auto != nil && f.Content == nil && !f.IsData() && !filekind.Is(f.Path, filekind.Job) && !remote.Is(f.Path)
}

// command collects the settings that package autojob needs to generate a job for the data at f.Path. f.Auto must not be
// nil.
func (f *File) command() *autojob.Command {
	return &autojob.Command{Flags: *f.Auto, Path: f.Path, Name: f.jobName(), Overrides: f.Overrides, IsFolder: f.isFolder(), Contents: &f.folder.Contents}
}

// withHint converts an autojob.Error so that its hint is printed on a separate line. Other errors are returned
// unchanged.
func withHint(err error) error {
	if e, ok := errors.AsType[autojob.Error](err); ok {
		return usererr.Hint(errors.New(e.Message), e.Hint)
	}
	return err
}

// checkArchive rejects an unsupported archive format early, so that the user is not first asked for a target column. If
// a target is already given, the check is skipped, because the reader then detects the format from the file's content.
func (f *File) checkArchive() error {
	if filekind.Is(f.Path, filekind.Zip|filekind.Archive) && !f.command().HasLabels() {
		return fmt.Errorf("%s: only .tar, .tar.gz and .tgz image archives can be read directly; unpack it first, and give the folder instead", f.Path)
	}
	return nil
}

// warnUnused prints a warning if flags such as --target are set although the command got a job file, which ignores
// them. This is not an error, because environment variables may set these flags for another command.
func (f *File) warnUnused() {
	if f.Auto != nil && !f.IsData() && !f.isUnusedPattern() && (f.Auto.NamesModel() || !f.Auto.HasOnly(Auto{})) {
		display.Warn(f.Warnings(), "lockstep: warning: --target, --test, --model and the other flags for tables are ignored for a job file; set its fields instead, as in "+remedy.Set("data.target", remedy.Verbatim("NAME")))
	}
}

// complete fills in the settings of a job with "model: auto" by inspecting its data. If the job is for a cluster and
// its data is not on this machine, the job is returned unchanged.
func (f *File) complete(ctx context.Context, spec *job.Spec, root string) (_ *job.Spec, err error) {
	if spec.Auto == nil {
		return spec, nil
	}
	if _, err := spec.Data.FilesBelow(ctx, root); f.Permit != nil && (spec.Data.Name != "" || errors.Is(err, fs.ErrNotExist)) {
		if f.finetunes() {
			return nil, usererr.Usage(usererr.Hint(fmt.Errorf("--model needs to read the data to create the job, but some of the data are not on this machine: %w", err),
				"for data that only the cluster has, submit a job file; `lockstep init` can write one from a local copy of the data"))
		}
		return spec, nil
	}
	spec.Auto.OneLine = spec.Auto.OneLine || f.IsData()
	if f.finetunes() {
		spec, err = f.completeWithModel(ctx, spec, root)
	} else {
		spec, f.Table, err = prepare.Complete(ctx, spec, root)
	}
	if err != nil {
		return nil, usererr.Usage(err)
	}
	f.Completed = true
	f.Series, _ = spec.Data.Options.(*dataset.Series)
	return spec, nil
}

// WithoutPlaces removes line numbers and source excerpts from a validation error if the job was generated from flags.
// They would refer to a job file that the user has never seen.
func (f *File) WithoutPlaces(err error) error {
	// A coordinator returns validation problems as plain text, so remove the positions with a regular expression.
	if refusal, ok := errors.AsType[*client.Error](err); ok && f.IsData() {
		places := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(f.Path) + `:\d+:\d+: |\n *\d+ \| .*\n +\| [ \t]*\^`)
		plain := *refusal
		plain.Message = places.ReplaceAllString(refusal.Message, "")
		if plain != *refusal {
			return &plain
		}
	}
	var problems job.Problems
	if !errors.As(err, &problems) || !f.IsData() {
		return err
	}
	var lines []string
	for _, p := range problems {
		lines = append(lines, p.Message)
		if p.Set != "" {
			lines[len(lines)-1] = p.String()
		}
	}
	return usererr.Usage(errors.New(strings.Join(lines, "\n")))
}

// IsTable reports whether a file holds data instead of a job. It decides by the file's extension if possible, and
// otherwise by its content.
func IsTable(path string) bool {
	if kind := filekind.Of(path); kind.Is(filekind.Job | filekind.Delimited | filekind.JSONLines) {
		return !kind.Is(filekind.Job)
	}
	if _, pattern := (*pathscope.Scope)(nil).Glob("", path); pattern != "" {
		return true
	}
	// Do not inspect the content of anything but a regular file, because a pipe can be read only once.
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return err == nil && info.IsDir()
	}
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	head, err := io.ReadAll(io.LimitReader(file, 64<<10))
	return err == nil && (slices.Contains(head[:min(len(head), 512)], 0) && !bytes.HasPrefix(head, []byte("\xff\xfe")) || !jobKey.Match(head))
}

// jobKey matches a top-level field of a job file, in YAML or JSON.
var jobKey = regexp.MustCompile(`(?m)^(data|model|name) *:|[{,]\s*"?data"?\s*:\s*\{`)
