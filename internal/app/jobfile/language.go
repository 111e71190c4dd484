package jobfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
)

// scoredAnswers is score_answers of the job of --model: as many as eval scores.
const scoredAnswers = 100

func (a *Auto) isLanguage() bool { return a.Model+a.Prompt+a.Answer != "" }

// languageJob returns the job of --model. Its settings of training are the defaults of a pretrained language model.
func (f *File) languageJob() ([]byte, error) {
	a := f.Auto
	switch allowed := (Auto{Test: a.Test}); {
	case a.Model == "":
		return nil, errors.New("--prompt-column and --answer-column need a language model; name it with --model hf://owner/name")
	case f.isImages():
		return nil, usererr.Hint(fmt.Errorf("--model fine-tunes a language model, but %s is a folder or an archive", f.Path),
			"name several files with a pattern, such as 'chats/*.jsonl'; a model for images goes in --image-encoder")
	case a.Target != "" || dataset.IsCoNLL(f.Path):
		return nil, usererr.Hint(errors.New("--model fine-tunes a language model, which writes answers instead of predicting a target"),
			"--answer-column names the column of answers; to predict classes, numbers or tags, name the model with --text-encoder")
	case !slices.Equal(a.job(""), allowed.job("")):
		return nil, errors.New("--model fine-tunes a language model; remove the flags for forecasts, quantiles, recommendations, anomalies, splits and encoders")
	}
	text := []byte(nil)
	field := func(key string, value any, given bool) { text = appendField(text, key, value, given) }
	field("name", nameOfData(f.Path), true)
	text = append(text, "data:\n  format: language\n"...)
	field("  train", f.Path, true)
	field("  test", a.Test, a.Test != "")
	field("  test", map[string]any{"fraction": 0.1}, a.Test == "")
	field("  prompt", a.Prompt, a.Prompt != "")
	field("  answer", a.Answer, a.Answer != "")
	hasRecords := (&dataset.Language{Table: true}).HasExamples
	needsTable := func(name string) bool { return hasRecords(name) && !dataset.HasExamples(name) }
	field("  table", true, needsTable(f.Path) || needsTable(a.Test))
	field("model", a.Model, true)
	field("score_answers", scoredAnswers, hasRecords(f.Path))
	return text, nil
}

// appendField appends a line of a job file if it is given.
func appendField(text []byte, key string, value any, given bool) []byte {
	if written, _ := json.Marshal(value); given { // YAML reads JSON; the job refuses a null
		return fmt.Appendf(text, "%s: %s\n", key, written)
	}
	return text
}
