package dataset

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// The types of columns, as shard.Column.Type names them.
const (
	colNumber   = "number"
	colCategory = "category"
	colID       = "id"
	colText     = "text"
	colDate     = "date"
	colList     = "list"
	colImage    = "image"
	colIgnore   = "ignore"
)

// minRows is the number of rows that show what a column is, and how many records of a class are few.
const minRows = 10

// channelsOf returns how the bytes of a stored column of images are scaled.
func channelsOf(m *shard.Manifest, p shard.Plane) []shard.Column {
	for _, f := range m.Input.Features {
		for _, c := range m.Fit.Columns {
			if f.Name == p.Name && slices.Contains(f.Columns, c.Name) {
				return c.Channels
			}
		}
	}
	return m.Fit.Columns
}
