package autojob

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
)

// ErrNoTarget means that the command has nothing to predict. The caller should ask the user for a target column, or
// choose one.
var ErrNoTarget = errors.New("--target must name the column to predict")

// scoredAnswers is the number of generated answers that are scored (the job field score_answers) when --model
// fine-tunes a language model. The eval command scores the same number.
const scoredAnswers = 100

// JobFile returns the text of a job file that is equivalent to the command.
func (c *Command) JobFile() ([]byte, error) {
	options := map[string]any{"one_line": true}
	if c.Finetunes() {
		options["finetune"] = c.Model
	}
	return c.text(options)
}

// Text is like JobFile, but omits the fields model.auto.one_line and model.auto.finetune, which the caller must set
// after decoding the job. The CLI uses this form because release 0.9 rejects those fields, and identifies an
// interrupted training by this text.
func (c *Command) Text() ([]byte, error) { return c.text(map[string]any{}) }

// text validates the command and returns its job file, with the given options under model.auto.
func (c *Command) text(options map[string]any) ([]byte, error) {
	if c.NamesModel() && !c.HasLabels() {
		return c.languageJob()
	}
	if err := c.checkModel(); err != nil {
		return nil, err
	}
	if c.Anomalies {
		return c.job(options), c.checkAnomalies()
	}
	if err := c.checkRecommender(); err != nil {
		return nil, err
	}
	namesModelFile := func(set string) bool { return strings.HasPrefix(set, "model=") && isModelFile(set) }
	if c.User == "" && !c.HasLabels() && !slices.ContainsFunc(c.Overrides, namesModelFile) {
		return nil, ErrNoTarget
	}
	return c.job(options), nil
}

// checkAnomalies rejects the data and flags that cannot be combined with --anomalies.
func (c *Command) checkAnomalies() error {
	switch {
	case c.IsImages():
		return fmt.Errorf("--anomalies needs a table, but %s is a folder or an archive", c.Path)
	case c.Target != "":
		return Error{"--anomalies trains without a target", "remove --target, and use " + remedy.Column(c.Target, "ignore") + " to leave that column out"}
	case !c.HasOnly(Flags{Anomalies: true, Test: c.Test, Group: c.Group, SplitTime: c.SplitTime}):
		return errors.New("--anomalies cannot be combined with the flags for forecasts, quantiles, recommendations or encoders. " +
			"Remove --anomalies or those flags")
	}
	return nil
}

// checkRecommender rejects incomplete recommender flags, and other flags that cannot be combined with them.
func (a *Flags) checkRecommender() error {
	switch {
	case a.User+a.Item+a.Rating == "":
	case a.User == "" || a.Item == "":
		return errors.New("recommendations need both --user and --item; name the two columns")
	case a.Target+a.By+a.Known+a.Period+a.Combine+a.Gaps+a.Group+a.SplitTime != "" || a.Horizon != 0 || len(a.Quantiles) > 0:
		return errors.New("--user and --item cannot be combined with --target, --quantiles, --split-group, --split-time " +
			"or forecasting flags other than --time. Remove those flags; a recommender is tested on each user's last items")
	}
	return nil
}

// HasOnly reports whether the user has set exactly the same flags as in the given Flags value. It ignores Model, Prompt
// and Answer.
func (a *Flags) HasOnly(allowed Flags) bool {
	allowed.Model = a.Model
	job := func(flags Flags) []byte {
		return (&Command{Flags: flags, Contents: new(inventory.Contents)}).job(map[string]any{})
	}
	return a.Test == allowed.Test && a.TextEncoder == allowed.TextEncoder && a.ImageEncoder == allowed.ImageEncoder && slices.Equal(job(*a), job(allowed))
}

// job returns the job file for every task except language models. It adds the encoders to the given model.auto options.
func (c *Command) job(options map[string]any) []byte {
	var text []byte
	field := func(key string, value any, given bool) { text = AppendField(text, key, value, given) }
	columns := func(key, names string) {
		if list := c.ColumnsIn(names); len(list) > 1 {
			field(key, list, true)
		} else {
			field(key, names, names != "")
		}
	}
	field("name", c.Name, true)
	text = append(text, "data:\n"...)
	field("  format", "table", c.Anomalies)
	field("  format", "images", c.Contents.ImageParts)
	if c.Contents.Texts {
		field("  format", "table", true)
		field("  text_files", true, true)
		field("  target", inventory.LabelColumn, true)
		field("  columns", map[string]string{inventory.TextColumn: profile.Text, inventory.LabelColumn: profile.Category}, true)
		// Every subfolder is a class, even if it is called NA or -1.
		field("  missing_words", []string{""}, true)
		field("  skip_unlabeled", false, true)
	}
	text = c.appendSplits(text, c.Split(inventory.Test))
	columns("  target", c.Target)
	field("  user", c.User, c.User != "")
	field("  item", c.Item, c.Item != "")
	field("  rating", c.Rating, c.Rating != "")
	columns("  time", c.Time)
	columns("  by", c.By)
	columns("  known", c.Known)
	field("  horizon", c.Horizon, c.Horizon != 0)
	field("  period", c.Period, c.Period != "")
	field("  combine", c.combine(), c.Combine != "")
	field("  gaps", c.Gaps, c.Gaps != "")
	for key, model := range map[string]string{"text_encoder": c.TextEncoder, "image_encoder": c.ImageEncoder} {
		if model != "" {
			options[key] = model
		}
	}
	field("model", map[string]any{"auto": options}, !c.ContinuesModel())
	field("model", c.Model, c.ContinuesModel())
	field("recipe", "denoising_autoencoder", c.Anomalies)
	field("loss", map[string]any{"quantile": map[string]any{"quantiles": slices.Sorted(slices.Values(c.Quantiles))}}, len(c.Quantiles) > 0)
	return text
}

// languageJob returns the job file for --model on data without labels, which fine-tunes a language model. The training
// settings are left to the defaults for pretrained language models.
func (c *Command) languageJob() ([]byte, error) {
	switch {
	case c.Model == "":
		return nil, errors.New("--prompt-column and --answer-column need a language model; name it with --model hf://owner/name")
	case !c.HasOnly(Flags{Test: c.Test}):
		return nil, errors.New("--model without --target fine-tunes a language model, which does not accept the flags for forecasts, " +
			"quantiles, recommendations, anomalies, splits or encoders. Remove those flags")
	}
	text := []byte(nil)
	field := func(key string, value any, given bool) { text = AppendField(text, key, value, given) }
	train, heldOut := c.TrainPath(), c.Split(inventory.Test)
	test, _ := heldOut.(string)
	if test == "" {
		heldOut = map[string]any{"fraction": 0.1}
	}
	field("name", c.Name, true)
	text = c.appendSplits(append(text, "data:\n  format: language\n"...), heldOut)
	field("  prompt", c.Prompt, c.Prompt != "")
	field("  answer", c.Answer, c.Answer != "")
	hasRecords := (&dataset.Language{Table: true}).HasExamples
	needsTable := func(name string) bool { return hasRecords(name) && !dataset.HasExamples(name) }
	field("  table", true, needsTable(train) || needsTable(test))
	field("model", c.Model, true)
	field("score_answers", scoredAnswers, hasRecords(train))
	return text, nil
}

// appendSplits appends the train, test and validation fields to a job file. A split by group or time becomes the test
// split if the data have none, and the validation split otherwise.
func (c *Command) appendSplits(text []byte, test any) []byte {
	validation := c.Split(inventory.Validation)
	switch split := SplitBy(c.Group, c.SplitTime); {
	case len(split) == 0:
	case test == nil:
		split["fraction"], test = defaults.TestFraction, split
	default:
		split["fraction"], validation = defaults.ValidationFraction, split
	}
	text = AppendField(text, "  train", c.Split(inventory.Train), true)
	text = AppendField(text, "  test", test, test != nil)
	return AppendField(text, "  validation", validation, validation != nil)
}

// ColumnsIn splits the value of a flag into column names. It splits at commas, unless the whole value is the name of a
// column.
func (c *Command) ColumnsIn(flag string) []string {
	if slices.Contains(c.Columns, flag) {
		return []string{flag}
	}
	return strings.Split(flag, ",")
}

// combine converts the --combine flag, such as "mean" or "max,price=last", into the value of data.combine. An item
// without a column name applies to the target columns.
func (c *Command) combine() map[string]string {
	byColumn := map[string]string{}
	for item := range strings.SplitSeq(c.Combine, ",") {
		if i := strings.LastIndex(item, "="); i >= 0 {
			byColumn[item[:i]] = item[i+1:]
			continue
		}
		for _, target := range c.ColumnsIn(c.Target) {
			byColumn[target] = cmp.Or(byColumn[target], item)
		}
	}
	return byColumn
}

// SplitBy returns the job fields for a split by a group column, a time column or both. An empty column name is omitted.
func SplitBy(group, time string) map[string]any {
	split := map[string]any{}
	for key, column := range map[string]string{"group": group, "time": time} {
		if column != "" {
			split[key] = column
		}
	}
	return split
}

// AppendField appends a "key: value" line to a job file if the last argument is true.
func AppendField(text []byte, key string, value any, given bool) []byte {
	// JSON is valid YAML. A value that cannot be marshaled is written as null, which the job decoder rejects.
	if written, _ := json.Marshal(value); given {
		return fmt.Appendf(text, "%s: %s\n", key, written)
	}
	return text
}
