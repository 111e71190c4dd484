package recommend

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
)

// defaultItems is the default number of recommendations per user. Tensor outputs always have this many.
const defaultItems = 10

// item is one recommendation, as it appears in JSON and as a row of a table.
type item struct {
	Item  string      `json:"item"`
	Score number.JSON `json:"score"`
	rank  int         // counted from 1
}

// layout returns the output fields for recommendations, which list the best items for each user. If there are too few
// items, tensors are padded with "" and 0.
func layout(m task.Model, q answer.Request) answer.Layout {
	if !q.New { // In the job's own data, a user does not correspond to one line, so identify records by index.
		q.Place = answer.Record
	}
	output := m.Outputs()[0]
	if !output.Recommends {
		return q.Frame(q.Outputs(m.Outputs()))
	}
	items := func(p *answer.Prediction) []any {
		all := []any{}
		for i, c := range p.Items[:min(cmp.Or(q.Top, defaultItems), len(p.Items))] {
			all = append(all, item{c.Name, number.JSON(c.Probability), i + 1})
		}
		return all
	}
	fields := answer.OfOutput(output.Name, []answer.Field{
		{Name: "user", In: answer.JSON | answer.Table, Type: parquetfile.Text, Value: func(r answer.Row) any { return r.User }},
		{Name: "popular", In: answer.JSON, Value: func(r answer.Row) any { return r.Popular }},
		{Name: "items", In: answer.JSON, Value: func(r answer.Row) any { return items(r.Prediction) }},
		{In: answer.Table, Columns: []string{"rank", "item", "score", "popular"}, Value: cells,
			Types: []parquetfile.Type{parquetfile.Integer, parquetfile.Text, parquetfile.Float, parquetfile.Text}},
		{Name: "items", In: answer.Tensor, Type: parquetfile.Text, Width: defaultItems, Value: padded(func(c answer.Class) any { return c.Name })},
		{Name: "scores", In: answer.Tensor, Type: parquetfile.Float, Width: defaultItems, Value: padded(func(c answer.Class) any { return c.Probability })},
	})
	return q.Frame(answer.Layout{Fields: fields, Parts: items, MaxTop: MaxItems, Noun: "a recommender",
		Text: func(r answer.Row) []string { return text(r, items(r.Prediction)) }})
}

func cells(r answer.Row) any {
	it, ok := r.Part.(item)
	return answer.If(ok, []any{it.rank, it.Item, float64(it.Score), r.Popular})
}

func padded(element func(answer.Class) any) func(answer.Row) any {
	return func(r answer.Row) any {
		var best [defaultItems]answer.Class
		copy(best[:], r.Items)
		var all []any
		for _, c := range best {
			all = append(all, element(c))
		}
		return all
	}
}

// text formats a user's recommendations for people, as in "user 7  items (scores):  tea (0.3100)  milk (0.1200)".
func text(r answer.Row, items []any) []string {
	if len(items) == 0 {
		return []string{"user " + r.User, "no item is left"}
	}

	label := "items (scores):"
	if r.Popular {
		label = "popular " + label
	}
	parts := []string{"user " + r.User, label}
	for _, it := range items {
		it := it.(item)
		parts = append(parts, it.Item+" ("+number.Text(float64(it.Score))+")")
	}
	return parts
}
