package tagging

import (
	"encoding/json"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
)

// spanView is the JSON form of a span. Unlike answer.Span, it can be encoded even if its probability is NaN or
// infinite.
type spanView struct {
	answer.Span
	Probability number.JSON `json:"probability"`
}

// layout returns the output fields for token classification. JSON shows each text's words and, if the tags mark
// entities, its entities. Tables and tensors show only the entities, or the words if the tags do not mark entities.
func layout(m task.Model, q answer.Request) answer.Layout {
	output := m.Outputs()[0]
	if output.Tags == nil {
		return q.Frame(q.Outputs(m.Outputs()))
	}
	fields := answer.OfOutput(output.Name, []answer.Field{
		{Name: "entities", In: answer.JSON, Value: func(r answer.Row) any { return answer.If(r.Entities != nil, views(r.Entities)) }},
		{Name: "words", In: answer.JSON, Value: func(r answer.Row) any { return views(r.Words) }},
		{In: answer.Table, Columns: []string{"text", "tag", "start", "end", "probability"}, Value: cells,
			Types: []parquetfile.Type{parquetfile.Text, parquetfile.Text, parquetfile.Integer, parquetfile.Integer, parquetfile.Float}},
		{Name: "spans", In: answer.Tensor, Type: parquetfile.Text, Value: encoded},
	})
	return q.Frame(answer.Layout{Fields: fields, Text: text, Parts: func(p *answer.Prediction) []any { return views(p.Spans()) }})
}

func views(spans []answer.Span) []any {
	all := make([]any, len(spans))
	for i, s := range spans {
		all[i] = spanView{s, number.JSON(s.Probability)}
	}
	return all
}

func cells(r answer.Row) any {
	s, ok := r.Part.(spanView)
	return answer.If(ok, []any{s.Text, s.Tag, s.Start, s.End, s.Span.Probability})
}

// encoded returns a prediction's spans as a JSON string.
func encoded(r answer.Row) any {
	text, err := json.Marshal(r.Spans())
	if err != nil { // Marshaling fails only if a probability is NaN or infinite.
		return "null"
	}
	return string(text)
}

func text(r answer.Row) (parts []string) {
	for _, s := range r.Entities {
		parts = append(parts, fmt.Sprintf("%s %q %d:%d (%.1f %%)", s.Tag, s.Text, s.Start, s.End, 100*s.Probability))
	}
	switch {
	case r.Entities == nil:
		for _, s := range r.Words {
			parts = append(parts, s.Text+"/"+s.Tag)
		}
	case parts == nil:
		return []string{"no entity"}
	}
	return parts
}
