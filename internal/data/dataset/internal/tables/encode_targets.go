package tables

import (
	"encoding/binary"
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
)

// encodeTarget encodes a target, and its mask if it has one. It also adds the target to the column's weighted totals.
func (c *RowEncoder) encodeTarget(col *csvColumn) error {
	weight := 1.0
	if c.weight != nil {
		weight = c.weight.latest
	}
	if c.masked {
		mask, err := targetWeight(c.Rows, col.At, col.Type, col.mask)
		binary.LittleEndian.PutUint32(c.Planes[col.plane+1], math.Float32bits(float32(mask)))
		if mask == 0 {
			col.Missing++
			clear(col.slot)
			return err
		}
		weight = float64(weight * mask)
	} else if isMissing(c.Rows, col.At, col.Type) {
		return checkMissing(c.Opts, c.Rows, col.Name, c.Rows.Field(col.At))
	}
	if col.Type == core.ColNumber {
		err := c.encodeNumber(col)
		col.totals.Add(weight, col.latest)
		return err
	}
	field := c.Rows.Field(col.At)
	if col.Type == core.ColList {
		err := c.encodeList(col, field)
		col.totals.Add(weight, 0, col.tags...)
		return err
	}
	r := c.encodeWord(col, encoder.Value{Text: field})
	if r.Invalid && inventory.IsNoLabel(field) {
		return c.Rows.Source.LineErrorf(c.Rows.Line, "target %q: class -1 is not in the training set; if it means no label, use %s", col.Name, remedy.Set("data.skip_unlabeled", true))
	}
	if r.Invalid {
		return c.Rows.Source.LineErrorf(c.Rows.Line, "target %q: class %q is not in the training set%s",
			col.Name, wording.Clip(field), suggest.DidYouMeanThen(field, col.Categories, "correct it, or add records of this class to the training set"))
	}
	col.Accumulator.AddCategory(r.Index)
	col.totals.Add(weight, 0, r.Index)
	return nil
}

// encodeWeight encodes the current row's loss weight, which must not be missing or negative.
func (c *RowEncoder) encodeWeight() error {
	field := c.Rows.Field(c.weight.At)
	if c.Rows.Missing(c.weight.At, field) {
		return checkMissing(c.Opts, c.Rows, c.Opts.Weight, field)
	}
	if v, err := c.Rows.Parse(c.weight.At, field); err == nil && v < 0 {
		return c.Rows.Source.LineErrorf(c.Rows.Line, "weight %q: %s is negative; correct it", c.Opts.Weight, wording.Clip(field))
	}
	return c.encodeNumber(c.weight)
}
