package images

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Pixels specifies how image bytes are normalized to floats.
type Pixels struct {
	// Unit divides pixels by 255.
	Unit bool
	// Normalise subtracts the mean and divides by the standard deviation of the training images, for each channel.
	Normalise bool
	// Mean and Std are a fixed mean and standard deviation to use instead of Normalise. They are applied after Unit.
	// Each has one value for all channels, or one value per channel. If they are empty, 0 and 1 are used.
	Mean, Std []float64
}

// PixelFields returns the schema of the job fields that control pixel normalization, which all image formats share.
func PixelFields() []nn.Field {
	return []nn.Field{
		{Name: "scale", Type: nn.TypeText, Default: "unit", Values: []string{"unit", "none"}, Summary: "`unit` divides pixel values by 255, and `none` leaves them unchanged"},
		{Name: "normalise", Type: nn.TypeBoolean, Default: false, Summary: "subtracts the mean and divides by the standard deviation of the training images, per channel"},
		{Name: "mean", Type: nn.TypeNumbers, Summary: "the mean to subtract from the pixels after scaling. Give one number, or one per channel"},
		{Name: "std", Type: nn.TypeNumbers, Above: core.Bound(0), Summary: "the standard deviation to divide by after `mean` is subtracted. Give one number, or one per channel"},
	}
}

// DecodePixels converts the values of the job fields in PixelFields to Pixels.
func DecodePixels(a nn.Args, bad core.Reporter) Pixels {
	p := Pixels{Unit: a.Text("scale") == "unit", Normalise: a.Bool("normalise"), Mean: a.Floats("mean"), Std: a.Floats("std")}
	if p.Normalise && len(p.Mean)+len(p.Std) > 0 {
		bad("normalise", "normalise cannot be combined with mean or std; either set mean and std, or let normalise measure them")
	}
	return p
}

// PixelChannels returns the shift and the scale that normalize each channel of images with the given shape. If
// o.Normalise is true, it measures them on the images in the table t.
func PixelChannels(ctx context.Context, o Pixels, t *core.Table, dims []int) ([]shard.Column, error) {
	cols, err := GivenChannels(o, dims)
	if err != nil || !o.Normalise {
		return cols, err
	}
	if t.Kept != nil {
		encoder.FitChannels(cols, t.Kept.Moments)
		return cols, nil
	}

	channels := make([]imagefile.Moments, len(cols))
	err = t.Columns[0].Scan(ctx, t.Records, func(_ int64, run []byte) {
		for image := range slices.Chunk(run, shapes.Size(dims)) {
			imagefile.AddMoments(channels, image)
		}
	})
	encoder.FitChannels(cols, channels)
	return cols, err
}

// GivenChannels returns the shift and the scale for each channel that follow from o.Unit, o.Mean and o.Std. It ignores
// o.Normalise.
func GivenChannels(o Pixels, dims []int) ([]shard.Column, error) {
	n := 1
	if len(dims) == 3 {
		n = dims[0]
	}
	for _, f := range []struct {
		name string
		x    []float64
	}{{"mean", o.Mean}, {"std", o.Std}} {
		if len(f.x) > 1 && len(f.x) != n {
			return nil, &core.Error{Path: "data." + f.name, Msg: fmt.Sprintf("%s has %s, but the images have %s; give one number, or one per channel",
				f.name, wording.Plural(len(f.x), "number"), wording.Plural(n, "channel"))}
		}
	}
	unit := 1.0
	if o.Unit {
		unit = 255
	}
	cols := make([]shard.Column, n)
	for c := range cols {
		cols[c] = shard.Column{Name: ChannelName(c, n), Type: "number", Shift: unit * pick(o.Mean, c, 0), Scale: unit * pick(o.Std, c, 1)}
	}
	return cols, nil
}

// pick returns x[i]. If x has a single value, that value applies to every i. If x is empty, pick returns the default
// value given as its last argument.
func pick(x []float64, i int, otherwise float64) float64 {
	switch {
	case len(x) == 0:
		return otherwise
	case i < len(x):
		return x[i]
	}
	return x[0]
}

// ChannelName returns a display name for channel c of an image with n channels.
func ChannelName(c, n int) string {
	if n == 3 {
		return []string{"red", "green", "blue"}[c]
	}
	return fmt.Sprintf("channel %d", c)
}
