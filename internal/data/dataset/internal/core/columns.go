package core

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// These are the column types that shard.Column.Type can hold.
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

// MinRows is the smallest number of rows from which warnings draw conclusions about a column. A class or a held-out
// split with fewer records than this gets a warning that it is too small.
const MinRows = 10

// ChannelsOf returns the per-channel shift and scale that convert the bytes of the stored image column p to floats.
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
