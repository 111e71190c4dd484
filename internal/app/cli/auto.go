package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// autoHelp explains the one-line form in the help of the commands that have it.
const autoHelp = `

FILE may also be a table with --target, or a folder with one subfolder of images
per class. Column types, splits, the model and its training are then chosen from
the data; ` + "`lockstep init`" + ` writes that job as a file.`

// autoFlags describe the automatic job of a command line whose FILE is data.
type autoFlags struct {
	target, test, time, by    string
	known, group, splitTime   string
	quantiles                 []float64
	horizon                   int
	textEncoder, imageEncoder string
}

// addAutoFlags lets FILE be a table or a folder of images.
func (f *jobFile) addAutoFlags(flags *pflag.FlagSet) {
	a := &autoFlags{}
	f.auto = a
	flags.StringVar(&a.target, "target", "", "the column of a table to predict, or several with commas")
	flags.StringVar(&a.test, "test", "", "the test data (default: a fifth of FILE)")
	flags.StringVar(&a.group, "split-group", "", "keep the rows with the same value in this column in one split")
	flags.StringVar(&a.splitTime, "split-time", "", "hold out the latest rows by this column of dates or numbers")
	flags.Float64SliceVar(&a.quantiles, "quantiles", nil, "predict these quantiles of the target, such as 0.1,0.5,0.9")
	flags.Lookup("quantiles").DefValue = ""
	flags.StringVar(&a.time, "time", "", "forecast: the column of time, or several with commas")
	flags.StringVar(&a.by, "by", "", "forecast: the columns that identify each of several series")
	flags.StringVar(&a.known, "known", "", "forecast: the columns that are known in advance")
	flags.IntVar(&a.horizon, "horizon", 0, "forecast: the number of steps ahead")
	flags.StringVar(&a.textEncoder, "text-encoder", "", "pretrained model for text columns, hf://owner/name or a folder (default: none)")
	flags.StringVar(&a.imageEncoder, "image-encoder", "", "pretrained model for images, hf://owner/name or a folder (default: none)")
}

var (
	archiveName = regexp.MustCompile(`(?i)\.(tar|tar\.gz|tgz)$`)
	yamlName    = regexp.MustCompile(`(?i)\.ya?ml$`)
	notInName   = regexp.MustCompile(`[^a-z0-9_-]+`)
)

// isData reports whether FILE is data and not a job file.
func (f *jobFile) isData() bool {
	if f.auto == nil || yamlName.MatchString(f.path) {
		return false
	}
	if _, err := os.Stat(f.path); err != nil { // a pattern, a URL, or below --data-root
		return f.auto.target != ""
	}
	return f.isImages() || isTable(f.path)
}

// isImages reports whether FILE is a folder or an archive.
func (f *jobFile) isImages() bool {
	info, err := os.Stat(f.path)
	return err == nil && info.IsDir() || archiveName.MatchString(f.path)
}

// text returns the job file, or the automatic job that the flags describe.
func (f *jobFile) text() ([]byte, error) {
	if !f.isData() {
		text, err := os.ReadFile(f.path)
		if err != nil {
			return nil, fmt.Errorf("job file: %w", err)
		}
		return text, nil
	}
	namesModel := func(set string) bool { return strings.HasPrefix(set, "model=") && strings.HasSuffix(set, modelSuffix) }
	if f.auto.target == "" && !f.isImages() && !slices.ContainsFunc(f.overrides, namesModel) {
		return nil, hint{fmt.Errorf("%s is not a job file, so --target must name the column to predict", f.path), "`lockstep data " + f.path + "` lists the columns"}
	}
	return f.auto.job(f.path), nil
}

// job returns the automatic job for the data at path.
func (a *autoFlags) job(path string) []byte {
	var b strings.Builder
	field := func(key string, value any, given bool) {
		if text, _ := json.Marshal(value); given { // YAML reads JSON; the job refuses a null
			fmt.Fprintf(&b, "%s: %s\n", key, text)
		}
	}
	columns := func(key, names string) {
		if list := strings.Split(names, ","); len(list) > 1 {
			field(key, list, true)
		} else {
			field(key, names, names != "")
		}
	}
	field("name", nameOfData(path), true)
	b.WriteString("data:\n")
	field("  train", path, true)
	field("  test", a.test, a.test != "")
	if split := splitBy(a.group, a.splitTime); a.test == "" {
		split["fraction"] = 0.2
		field("  test", split, len(split) > 1)
	} else {
		split["fraction"] = 0.1
		field("  validation", split, len(split) > 1)
	}
	columns("  target", a.target)
	columns("  time", a.time)
	columns("  by", a.by)
	columns("  known", a.known)
	field("  horizon", a.horizon, a.horizon != 0)
	encoders := map[string]string{}
	for key, model := range map[string]string{"text_encoder": a.textEncoder, "image_encoder": a.imageEncoder} {
		if model != "" {
			encoders[key] = model
		}
	}
	field("model", map[string]any{"auto": encoders}, true)
	field("loss", map[string]any{"quantile": map[string]any{"quantiles": slices.Sorted(slices.Values(a.quantiles))}}, len(a.quantiles) > 0)
	return []byte(b.String())
}

// splitBy returns the fields of a split by the columns that are not "".
func splitBy(group, time string) map[string]any {
	split := map[string]any{}
	for key, column := range map[string]string{"group": group, "time": time} {
		if column != "" {
			split[key] = column
		}
	}
	return split
}

// nameOfData returns the name of the job for a file or folder.
func nameOfData(path string) string {
	name, _, _ := strings.Cut(strings.ToLower(filepath.Base(path)), ".")
	name = strings.Trim(notInName.ReplaceAllString(name, "-"), "-_")
	return cmp.Or(name[:min(len(name), 63)], "model")
}

// warnUnused tells the user of flags that a job file ignores. That is not an error, as the
// environment may set them for another command.
func (f *jobFile) warnUnused(warn io.Writer) {
	if f.auto != nil && !f.isData() && !slices.Equal(f.auto.job(""), new(autoFlags).job("")) {
		fmt.Fprintln(warn, "lockstep: warning: --target, --test and the other flags for tables are ignored for a job file; use --set, as in --set data.target=NAME")
	}
}

// complete fills in an automatic job. One for a cluster stays as it is if the data is not on this machine.
func (f *jobFile) complete(ctx context.Context, spec *job.Spec, root string) (_ *job.Spec, err error) {
	if spec.Auto == nil {
		return spec, nil
	}
	if _, err := spec.Data.FilesBelow(ctx, root); f.permit != nil && (spec.Data.Name != "" || errors.Is(err, fs.ErrNotExist)) {
		return spec, nil
	}
	if spec, f.table, err = prepare.Complete(ctx, spec, root); err != nil {
		return nil, usageError{err}
	}
	f.completed = true
	return spec, nil
}

// printTypes prints the columns of an automatic job's table.
func (f *jobFile) printTypes(out io.Writer) error {
	if f.table == nil {
		return nil
	}
	shown := *f.table
	shown.Warnings = prepare.TableWarnings(f.table)
	return errors.Join(printProfile(out, &shown), printText(out, ""))
}

// withoutPlaces removes from the problems of a one-line command their places in a job file that
// the user has not seen.
func (f *jobFile) withoutPlaces(err error) error {
	var problems job.Problems
	if !errors.As(err, &problems) || !f.isData() {
		return err
	}
	var lines []string
	for _, p := range problems {
		if lines = append(lines, p.Message); p.Set != "" {
			lines[len(lines)-1] = p.String()
		}
	}
	return usageError{errors.New(strings.Join(lines, "\n"))}
}

// printBaselines prints the metrics of the constant predictions.
func printBaselines(out io.Writer, baselines []*dataset.Baseline) error {
	for _, b := range baselines {
		if err := printText(out, b.String()); err != nil {
			return err
		}
	}
	return nil
}
