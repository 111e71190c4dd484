package jobfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/format/splitname"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
)

// scoredAnswers is score_answers of the job of --model: as many as eval scores.
const scoredAnswers = 100

// namesModel reports whether there is --model, or a flag that needs it.
func (a *Auto) namesModel() bool { return a.Model+a.Prompt+a.Answer != "" }

// languageJob returns the job of --model for data without labels. Its settings of training are the defaults of a pretrained language model.
func (f *File) languageJob() ([]byte, error) {
	a := f.Auto
	switch allowed := (Auto{Test: a.Test}); {
	case a.Model == "":
		return nil, errors.New("--prompt-column and --answer-column need a language model; name it with --model hf://owner/name")
	case f.isFolder() && filepath.Ext(f.folder.Splits[splitname.Train]) == "":
		return nil, usererr.Hint(fmt.Errorf("without --target, --model fine-tunes a language model, but %s is a folder without files such as train.jsonl and test.jsonl", f.Path),
			"name several files with a pattern, such as 'chats/*.jsonl', or the column to predict with --target")
	case !a.hasOnly(allowed):
		return nil, errors.New("without --target, --model fine-tunes a language model; remove the flags for forecasts, quantiles, recommendations, anomalies, splits and encoders")
	}
	text := []byte(nil)
	field := func(key string, value any, given bool) { text = appendField(text, key, value, given) }
	data, train := f.source(), f.trainPath()
	test, _ := data.test.(string)
	if test == "" {
		data.test = map[string]any{"fraction": 0.1}
	}
	field("name", data.name, true)
	text = a.appendSplits(append(text, "data:\n  format: language\n"...), data)
	field("  prompt", a.Prompt, a.Prompt != "")
	field("  answer", a.Answer, a.Answer != "")
	hasRecords := (&dataset.Language{Table: true}).HasExamples
	needsTable := func(name string) bool { return hasRecords(name) && !dataset.HasExamples(name) }
	field("  table", true, needsTable(train) || needsTable(test))
	field("model", a.Model, true)
	field("score_answers", scoredAnswers, hasRecords(train))
	return text, nil
}

// explainEncoder replaces the error of pinning an encoder in the job of a language model, which names a format that the user has not chosen.
func (f *File) explainEncoder(format string, err error) error {
	if !f.IsData() || f.Auto.Model == "" || f.Auto.continuesModel() || format != "language" || !strings.Contains(err.Error(), "data.format: ") {
		return err
	}
	return usererr.Usage(usererr.Hint(fmt.Errorf("%s is an encoder, so --target must name the column to predict", f.Auto.Model),
		"it cannot write answers: that needs a language model, such as hf://HuggingFaceTB/SmolLM2-135M-Instruct"))
}

// appendField appends a line of a job file if it is given.
func appendField(text []byte, key string, value any, given bool) []byte {
	if written, _ := json.Marshal(value); given { // YAML reads JSON; the job refuses a null
		return fmt.Appendf(text, "%s: %s\n", key, written)
	}
	return text
}
