package images

import (
	"context"
	"fmt"
	"image"
	"iter"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// ImageFile is the content of an image file, for use as a record of Values. It is decoded in the same way as the
// training images.
type ImageFile []byte

func (o *Images) values(m *shard.Manifest) (core.ValueEncoder, error) {
	o = Fitted(o, m.Fit)
	return Values(m, Rules(o), func(out []byte, img *imagefile.Image) error {
		Encoder(o).Encode(out, img)
		return nil
	}), nil
}

// Values returns an encoder for images that are Go values. A []byte of pixels is used unchanged. An image.Image or a
// decoded ImageFile is passed to draw, which must write the record's pixels to out.
func Values(m *shard.Manifest, rules imagefile.Rules, draw func(out []byte, img *imagefile.Image) error) core.ValueEncoder {
	out := make([]byte, shapes.Size(m.Input.Shape))
	encode := func(ctx context.Context, record any) (core.Record, error) {
		switch v := record.(type) {
		case image.Image:
			return core.NewRecord(out), draw(out, imagefile.Of(v, rules))
		case ImageFile:
			release, err := imagefile.Reserve(ctx, v)
			if err != nil {
				return core.Record{}, err
			}
			defer release()
			img, err := imagefile.Decode(v, rules)
			if err != nil {
				return core.Record{}, err
			}
			return core.NewRecord(out), draw(out, img)
		case []byte:
			if len(v) != len(out) {
				return core.Record{}, fmt.Errorf("the image has %s, but the model expects %d pixels in the shape %s",
					wording.Plural(len(v), "pixel"), len(out), wording.Shape(m.Input.Shape))
			}
			return core.NewRecord(v), nil
		}
		return core.Record{}, fmt.Errorf("the record must be an image or a byte slice of its %d pixels, but it is %s", len(out), wording.Kind(record))
	}
	return func(ctx context.Context, _ iter.Seq[any]) core.EncodeValue {
		return func(record any) (core.Record, error) { return encode(ctx, record) }
	}
}
