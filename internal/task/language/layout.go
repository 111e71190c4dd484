package language

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// layout returns the output fields for generated answers, with the same names as in `lockstep generate`. Records from
// the job's own dataset splits are not prompts, so their output holds the logits instead.
func layout(m task.Model, q answer.Request) answer.Layout {
	if _, pretrained := m.Job().Data.Options.(*dataset.Language); !pretrained {
		return q.Frame(q.Outputs(m.Outputs()))
	}
	if !q.New { // Write the logits only as JSON, because there are too many for the columns of a table.
		return q.Frame(answer.Layout{Fields: []answer.Field{{Name: "values", In: answer.JSON, Value: func(r answer.Row) any { return r.Values }}}})
	}
	return q.Frame(answer.Layout{
		Fields: []answer.Field{
			{Name: "text", Type: parquetfile.Text, Value: func(r answer.Row) any { return r.Text }},
			{Name: "tokens", In: answer.JSON, Value: func(r answer.Row) any { return r.Tokens }},
			{Name: "finish_reason", Type: parquetfile.Text, Value: func(r answer.Row) any { return map[bool]string{true: "stop", false: "length"}[r.Stopped] }},
			{Name: "tool_calls", In: answer.JSON, Value: func(r answer.Row) any {
				calls := replyOf(written{text: r.Text, tools: tokenizer.JSON(r.Tools)}).calls
				return answer.If(calls != nil, calls)
			}},
		},
		Text: func(r answer.Row) []string {
			if !r.Stopped {
				return []string{quoted(r.Text), "cut off"}
			}
			return []string{quoted(r.Text)}
		},
	})
}
