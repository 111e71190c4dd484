package language

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/task/heldout"
)

// report formats the scores of the generated answers as lines of text.
func report(r heldout.Result) (lines []string) {
	a := r.Answers
	if a == nil {
		return nil
	}
	if int64(a.Sampled) < a.Records {
		lines = append(lines, fmt.Sprintf("answers to a random sample of %d of the %d records that have answers, drawn with the job's seed:", a.Sampled, a.Records))
	}
	row := func(name, start, model string) {
		if a.Scores[0].Start != nil {
			model = fmt.Sprintf("%-16s %s", start, model)
		}
		lines = append(lines, fmt.Sprintf("%-22s %s", name, model))
	}
	if a.Answers == 1 {
		row("1 answer", "start", "model")
	} else {
		row(fmt.Sprint(a.Answers, " answers"), "start", "model")
	}
	for _, s := range a.Scores {
		row(s.Name, scoreText(s.Start, s.Of), scoreText(&s.Model, s.Of))
	}
	for _, c := range a.Changed {
		lines = append(lines, "changed: "+quoted(c.Prompt), "  expected "+quoted(c.Expected), "  start    "+quoted(c.Start), "  model    "+quoted(c.Model))
	}
	return lines
}

func scoreText(value *float64, of int) string {
	switch {
	case value == nil:
		return ""
	case of == 0:
		return fmt.Sprintf("%.1f", *value)
	}
	return fmt.Sprintf("%.0f of %d", *value, of)
}

// quoted quotes a text so that it fits on one line. It uses backquotes if the text needs no escapes in them.
func quoted(text string) string { return fmt.Sprintf("%#q", text) }
