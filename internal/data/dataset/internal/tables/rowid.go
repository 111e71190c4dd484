package tables

import (
	"context"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
)

// minID is the smallest number that counts as an id. A column that starts at 0 is usually the index of a data frame, whose
// numbers the next export gives to other rows. Hashing it would only make a later job's test set smaller.
const minID = 1

// FindRowID returns the column by which the rows of a table can be recognized after their inputs have changed, or "" if
// there is none. That is o.RowID if the table has this column. Otherwise it is the first column that the model ignores,
// and that has a distinct word or integer in every row.
func FindRowID(ctx context.Context, o *CSV, e *core.Env, whole core.Split) (string, error) {
	// Copies of an image are recognized only by the hash of the inputs, which covers the bytes of the file.
	if len(imageColumns(o)) > 0 {
		return "", nil
	}

	type candidate struct {
		at   int
		name string
		seen stats.Sketch
	}
	var candidates []*candidate
	var smallest float64
	err := csvSource{WithDefaults(o), e, whole}.eachCounted(ctx, func(rows *tablefile.Rows) error {
		if candidates == nil && o.RowID != "" && slices.Contains(rows.Names, o.RowID) {
			candidates = []*candidate{{name: o.RowID}}
			return io.EOF
		}
		if candidates == nil {
			smallest = float64(minID + rows.Number) // The rows before this one have no target.
			for at, name := range rows.Names {
				if name != "" && ColumnType(o, name) == core.ColIgnore {
					candidates = append(candidates, &candidate{at: at, name: name})
				}
			}
		}

		candidates = slices.DeleteFunc(candidates, func(c *candidate) bool {
			// Measurements, texts and times of day are often distinct too, but the next export may update them.
			field, number := rows.Field(c.at), cellOf(rows, c.at, core.ColNumber).Number
			if !math.IsNaN(number) && (number < smallest || number != math.Trunc(number)) || strings.ContainsAny(field, " :") {
				return true
			}
			id := stats.Fingerprint(field)
			c.seen.Add(id)
			return c.seen.Counts[id] > 1 || isMissing(rows, c.at, core.ColCategory)
		})
		if len(candidates) == 0 {
			return io.EOF
		}
		return nil
	})

	if len(candidates) == 0 {
		return "", err
	}
	return candidates[0].name, err
}
