package dataset

import (
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Pixels says how the bytes of images become numbers.
type Pixels struct {
	// Unit divides pixels by 255.
	Unit bool
	// Normalise subtracts the mean and divides by the deviation of the training
	// images, for each channel.
	Normalise bool
	// Mean and Std are subtracted and divided by instead, one for all channels or
	// one each, after Unit. Empty means 0 and 1.
	Mean, Std []float64
}

// pixelFields returns the fields of the formats of images.
func pixelFields() []nn.Field {
	return []nn.Field{
		{Name: "scale", Type: nn.TypeText, Default: "unit", Values: []string{"unit", "none"}, Summary: "unit: pixels are divided by 255"},
		{Name: "normalise", Type: nn.TypeBoolean, Default: false, Summary: "subtracts the mean and divides by the standard deviation of the training images, per channel"},
		{Name: "mean", Type: nn.TypeNumbers, Summary: "subtracted after scaling; one number, or one per channel"},
		{Name: "std", Type: nn.TypeNumbers, Above: bound(0), Summary: "divisor after mean is subtracted; one number, or one per channel"},
	}
}

func decodePixels(a nn.Args, bad reporter) Pixels {
	p := Pixels{Unit: a.Text("scale") == "unit", Normalise: a.Bool("normalise"), Mean: a.Floats("mean"), Std: a.Floats("std")}
	if p.Normalise && len(p.Mean)+len(p.Std) > 0 {
		bad("normalise", "mean or std is given too; give them, or normalise: true to measure them")
	}
	return p
}

// channels returns how pixels become numbers.
func (o Pixels) channels(t *table, dims []int) ([]shard.Column, error) {
	n := 1
	if len(dims) == 3 {
		n = dims[0]
	}
	for _, f := range []struct {
		name string
		x    []float64
	}{{"mean", o.Mean}, {"std", o.Std}} {
		if len(f.x) > 1 && len(f.x) != n {
			return nil, &Error{Path: "data." + f.name, Msg: plural(len(f.x), "number") + " for " + plural(n, "channel")}
		}
	}
	unit := 1.0
	if o.Unit {
		unit = 255
	}
	cols := make([]shard.Column, n)
	for c := range cols {
		cols[c] = shard.Column{Name: channelName(c, n), Type: "number", Shift: unit * pick(o.Mean, c, 0), Scale: unit * pick(o.Std, c, 1)}
	}
	if !o.Normalise {
		return cols, nil
	}
	return cols, encoder.FitChannels(cols, product(dims)/n, func(f func([]byte)) error {
		return t.planes[0].scan(t.records, func(_ int64, b []byte) { f(b) })
	})
}
