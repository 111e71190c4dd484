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
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// Auto describes the automatic job for a table, a folder of images, or the data of a language model.
type Auto struct {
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

var (
	otherArchive = regexp.MustCompile(`(?i)\.(zip|7z|rar|tar\.(bz2|xz))$`)
	yamlName     = regexp.MustCompile(`(?i)\.ya?ml$`)
)

// IsData reports whether FILE is data and not a job file.
func (f *File) IsData() bool {
	if f.Auto == nil || f.Content != nil || yamlName.MatchString(f.Path) {
		return false
	}
	if _, err := os.Stat(f.Path); err != nil { // a pattern, a URL, or below --data-root
		return f.Auto.Target+f.Auto.User+f.Auto.Model != "" || f.Auto.Anomalies || f.namesArchives() || f.DataRoot != "" && filepath.Ext(f.Path) == ".csv" || f.DataRoot != "" && f.isFolder()
	}
	return f.isFolder() || IsTable(f.Path) || f.Auto.Model != "" && filepath.Ext(f.Path) != ".json" // a text may have lines like those of a job
}

// Text returns the job file, or the automatic job that the flags describe.
func (f *File) Text() ([]byte, error) {
	if f.Content != nil {
		return f.Content, nil
	}
	if err := refuseHubData(f.Path); err != nil {
		return nil, err
	}
	if !f.IsData() {
		text, err := os.ReadFile(f.Path)
		if err != nil && yamlName.MatchString(f.Path) { // another name may be that of a table
			err = fmt.Errorf("job file: %w", err)
		}
		return text, err
	}
	if err := cmp.Or(f.checkArchive(), f.checkModelFile()); err != nil {
		return nil, err
	}
	if f.Auto.namesModel() && !f.hasLabels() {
		return f.languageJob()
	}
	if err := f.Auto.checkModelFlags(); err != nil {
		return nil, err
	}
	if f.Auto.Anomalies {
		return f.anomalyJob()
	}
	namesModelFile := func(set string) bool {
		return strings.HasPrefix(set, "model=") && strings.HasSuffix(set, outfile.ModelSuffix)
	}
	if err := f.Auto.checkRecommender(); err != nil {
		return nil, err
	}
	if f.Auto.User == "" && !f.hasLabels() && !slices.ContainsFunc(f.Overrides, namesModelFile) {
		return nil, usererr.Hint(fmt.Errorf("%s is not a job file, so --target must name the column to predict", f.Path), "`lockstep data "+remedy.ShellWord(f.localPath())+"` lists the columns; without a target, --anomalies finds unusual rows, --user with --item recommends, and --model fine-tunes a language model")
	}
	return f.Auto.job(f.source()), nil
}

// checkArchive refuses an archive that cannot be read, before the user is asked for a target. With one, the reader goes by the content.
func (f *File) checkArchive() error {
	if otherArchive.MatchString(f.Path) && !f.hasLabels() {
		return fmt.Errorf("%s: only .tar, .tar.gz and .tgz archives of images can be read; unpack it, and name the folder", f.Path)
	}
	return nil
}

// checkRecommender refuses flags that do not go with those for recommendations.
func (a *Auto) checkRecommender() error {
	switch {
	case a.User+a.Item+a.Rating == "":
	case a.User == "" || a.Item == "":
		return usererr.Usage(errors.New("recommendations need both --user and --item; name the two columns"))
	case a.Target+a.By+a.Known+a.Period+a.Combine+a.Gaps+a.Group+a.SplitTime != "" || a.Horizon != 0 || len(a.Quantiles) > 0:
		return usererr.Usage(errors.New("--user and --item train a recommender, which holds out the last items of each user; " +
			"leave out --target, --quantiles, --split-group, --split-time and the flags of forecasts but --time"))
	}
	return nil
}

// hasOnly reports whether the flags for automatic jobs equal allowed. It ignores the flags that namesModel checks.
func (a *Auto) hasOnly(allowed Auto) bool {
	allowed.Model = a.Model
	return a.Test == allowed.Test && a.TextEncoder == allowed.TextEncoder && a.ImageEncoder == allowed.ImageEncoder && slices.Equal(a.job(source{}), allowed.job(source{}))
}

// job returns the automatic job for some data.
func (a *Auto) job(data source) []byte {
	var text []byte
	field := func(key string, value any, given bool) { text = appendField(text, key, value, given) }
	columns := func(key, names string) {
		if list := strings.Split(names, ","); len(list) > 1 {
			field(key, list, true)
		} else {
			field(key, names, names != "")
		}
	}
	field("name", data.name, true)
	text = append(text, "data:\n"...)
	field("  format", "table", a.Anomalies)
	field("  format", "images", data.imageParts)
	text = a.appendSplits(text, data)
	columns("  target", a.Target)
	field("  user", a.User, a.User != "")
	field("  item", a.Item, a.Item != "")
	field("  rating", a.Rating, a.Rating != "")
	columns("  time", a.Time)
	columns("  by", a.By)
	columns("  known", a.Known)
	field("  horizon", a.Horizon, a.Horizon != 0)
	field("  period", a.Period, a.Period != "")
	field("  combine", a.combine(), a.Combine != "")
	field("  gaps", a.Gaps, a.Gaps != "")
	encoders := map[string]string{}
	for key, model := range map[string]string{"text_encoder": a.TextEncoder, "image_encoder": a.ImageEncoder} {
		if model != "" {
			encoders[key] = model
		}
	}
	field("model", map[string]any{"auto": encoders}, !a.continuesModel())
	field("model", a.Model, a.continuesModel())
	field("recipe", "denoising_autoencoder", a.Anomalies)
	field("loss", map[string]any{"quantile": map[string]any{"quantiles": slices.Sorted(slices.Values(a.Quantiles))}}, len(a.Quantiles) > 0)
	return text
}

// appendSplits appends the fields that name the splits. A split by group or time is the first that the data lack.
func (a *Auto) appendSplits(text []byte, data source) []byte {
	switch split := SplitBy(a.Group, a.SplitTime); {
	case len(split) == 0:
	case data.test == nil:
		split["fraction"], data.test = defaults.Newest.Table().TestFraction, split
	default:
		split["fraction"], data.validation = defaults.Newest.Table().ValidationFraction, split
	}
	text = appendField(text, "  train", data.train, true)
	text = appendField(text, "  test", data.test, data.test != nil)
	return appendField(text, "  validation", data.validation, data.validation != nil)
}

// combine returns data.combine for a list such as "mean" or "max,price=last". A word alone is for the targets.
func (a *Auto) combine() map[string]string {
	byColumn := map[string]string{}
	for item := range strings.SplitSeq(a.Combine, ",") {
		if i := strings.LastIndex(item, "="); i >= 0 {
			byColumn[item[:i]] = item[i+1:]
			continue
		}
		for target := range strings.SplitSeq(a.Target, ",") {
			byColumn[target] = cmp.Or(byColumn[target], item)
		}
	}
	return byColumn
}

// SplitBy returns the fields of a split by the columns that are not "".
func SplitBy(group, time string) map[string]any {
	split := map[string]any{}
	for key, column := range map[string]string{"group": group, "time": time} {
		if column != "" {
			split[key] = column
		}
	}
	return split
}

// warnUnused tells the user of flags that a job file ignores. That is not an error, as the
// environment may set them for another command.
func (f *File) warnUnused() {
	if f.Auto != nil && !f.IsData() && (f.Auto.namesModel() || !f.Auto.hasOnly(Auto{})) {
		display.Warn(f.Warnings(), "lockstep: warning: --target, --test, --model and the other flags for tables are ignored for a job file; set its fields instead, as in "+remedy.Set("data.target", remedy.Verbatim("NAME")))
	}
}

// complete fills in an automatic job. One for a cluster stays as it is if the data is not on this machine.
func (f *File) complete(ctx context.Context, spec *job.Spec, root string) (_ *job.Spec, err error) {
	if spec.Auto == nil {
		return spec, nil
	}
	if _, err := spec.Data.FilesBelow(ctx, root); f.Permit != nil && (spec.Data.Name != "" || errors.Is(err, fs.ErrNotExist)) {
		if f.finetunes() {
			return nil, usererr.Usage(usererr.Hint(fmt.Errorf("--model derives the job from the data, but not all of it is on this machine: %w", err),
				"for data that only the cluster has, submit a job file; `lockstep init` writes one from a copy"))
		}
		return spec, nil
	}
	spec.Auto.OneLine = f.IsData()
	if f.finetunes() {
		spec, err = f.completeWithModel(ctx, spec, root)
	} else {
		spec, f.Table, err = prepare.Complete(ctx, spec, root)
	}
	if err != nil {
		return nil, usererr.Usage(err)
	}
	f.Completed = true
	f.series = spec.Data.Format == "series"
	return spec, nil
}

// WithoutPlaces removes from the problems of a one-line command their places in a job file that
// the user has not seen.
func (f *File) WithoutPlaces(err error) error {
	if refusal, ok := errors.AsType[*client.Error](err); ok && f.IsData() { // a coordinator sends its problems as text
		places := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(f.Path) + `:\d+:\d+: |\n *\d+ \| .*\n +\| [ \t]*\^`)
		plain := *refusal
		if plain.Message = places.ReplaceAllString(refusal.Message, ""); plain != *refusal {
			return &plain
		}
	}
	var problems job.Problems
	if !errors.As(err, &problems) || !f.IsData() {
		return err
	}
	var lines []string
	for _, p := range problems {
		if lines = append(lines, p.Message); p.Set != "" {
			lines[len(lines)-1] = p.String()
		}
	}
	return usererr.Usage(errors.New(strings.Join(lines, "\n")))
}

// IsTable reports whether a file is a table and not a job file, by its name or else by its content.
func IsTable(path string) bool {
	switch unicode15.ToLower(filepath.Ext(path)) {
	case ".yaml", ".yml":
		return false
	case ".csv", ".tsv", ".jsonl", ".ndjson":
		return true
	}
	if _, pattern := (*pathscope.Scope)(nil).Glob("", path); pattern != "" {
		return true
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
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
