package detector

import (
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// column is a column of the table. It is encoded in the features [from, to) of a row.
type column struct {
	shard.Column
	from, to int
	// parts holds the groups of the column's features that are scored together. It does not include the missing-value
	// indicator.
	parts []part
}

// part is a range of a column's features that are scored together, such as one one-hot encoding.
type part struct {
	kind     kind
	from, to int
	// names holds the category names if the features are a one-hot encoding. The name "" stands for all rare
	// categories.
	names []string
}

type kind int

const (
	number kind = iota
	trend       // the linear time feature of a date
	wave        // a sine or cosine feature of a date
	oneHot
	flag // a binary feature, 0 or 1
)

// newColumn builds a column from its fitted encoding. The parameter from is the index of the column's first feature in
// an encoded row.
func newColumn(fit shard.Column, from int) column {
	c := column{Column: fit, from: from, to: from}
	add := func(k kind, width int, names ...string) {
		c.parts, c.to = append(c.parts, part{k, c.to, c.to + width, names}), c.to+width
	}
	names := slices.Clip(fit.Categories)
	if fit.Other {
		names = append(names, "")
	}
	switch fit.Type {
	case "category":
		if len(names) > 0 {
			add(oneHot, len(names), names...)
		}
	case "list":
		for range names {
			add(flag, 1)
		}
	case "vector":
		for range fit.Channels {
			add(number, 1)
		}
	case "date":
		for i, name := range fit.Calendar {
			switch {
			case name == "trend":
				add(trend, 1)
			case name == "sunday":
				add(oneHot, 7, fit.Calendar[i:i+7]...)
			case strings.Contains(name, "_"):
				add(wave, 1)
			}
		}
	default:
		add(number, 1)
	}
	if len(c.parts) == 0 { // The column is empty in all training rows, so only its missing-value indicator can be scored.
		add(flag, 1)
	}
	c.to = from + fit.Width()
	return c
}

// isConstant reports whether the column has the same value in all training rows in which it is not missing.
func (c *column) isConstant() bool {
	return c.Type == "number" && c.Low == c.High || c.Type == "category" && len(c.Categories) == 1 && !c.Other
}

// describe decodes the value that the model expects for a group of the column's features, given the row's
// reconstruction y. It returns a float64 or a string, or nil if those features have no human-readable value.
func (c *column) describe(p part, y []float32) any {
	decode := func() float64 {
		return dataset.NewTargetDecoder(&shard.Manifest{Fit: shard.Fit{Target: []shard.Column{c.Column}}}, "").Values(y[p.from:p.to])[0]
	}
	switch p.kind {
	case number:
		if c.Type != "vector" {
			return decode()
		}
	case trend:
		return time.Unix(int64(decode()), 0).UTC().Format(time.DateOnly)
	case oneHot:
		if i := slices.Index(y[p.from:p.to], slices.Max(y[p.from:p.to])); i >= 0 && p.names[i] != "" {
			return p.names[i]
		}
	}
	return nil
}
