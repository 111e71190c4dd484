package core

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// The types of columns, as shard.Column.Type names them.
const (
	ColNumber   = "number"
	ColCategory = "category"
	ColID       = "id"
	ColText     = "text"
	ColDate     = "date"
	ColList     = "list"
	ColVector   = "vector"
	ColImage    = "image"
	ColIgnore   = "ignore"
)

// MinRows is the number of rows that show what a column is, and how many records of a class are few.
const MinRows = 10

// ChannelsOf returns how the bytes of a stored column of images are scaled.
func ChannelsOf(m *shard.Manifest, p shard.Plane) []shard.Column {
	for _, f := range m.Input.Features {
		for _, c := range m.Fit.Columns {
			if f.Name == p.Name && slices.Contains(f.Columns, c.Name) {
				return c.Channels
			}
		}
	}
	return m.Fit.Columns
}
