package idx

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// IDX holds the options of format idx, which MNIST and related datasets use. A split has one file of images and one
// file of labels. Both hold bytes, and may be compressed.
type IDX struct {
	// Classes is the number of classes; 0 means the largest training label plus 1.
	Classes int
	images.Pixels
}

// Reader implements dataset.Options. It is called by package dataset, and is not meant for other programs.
func (o *IDX) Reader() core.Reader {
	return core.Reader{Fit: o.fit, Planes: o.planes, Load: o.load, Each: o.each, Values: o.values,
		Hooks: core.Hooks{
			FixedScales: !o.Normalise,
			ShardBytes:  func(_, bytes int64) int64 { return bytes },
			NewRecords:  func(path string) core.Files { return core.Files{Images: path} },
		}}
}

// Format returns the format's entry in the catalogue of data formats.
func Format() core.Format {
	return core.Format{
		Entry: nn.Entry{
			Name:    "idx",
			Summary: "images and labels in two IDX files of bytes, as in MNIST. The files may be compressed",
			Fields: append(append(core.FilesFields("images", "labels"), images.PixelFields()...),
				nn.Field{Name: "classes", Type: nn.TypeInteger, Min: core.Bound(1), Max: core.Bound(256), Summary: "number of classes; by default the largest training label plus 1"}),
		},
		Decode: func(a nn.Args, bad core.Reporter) core.Options {
			return &IDX{Classes: a.Int("classes"), Pixels: images.DecodePixels(a, bad)}
		},
	}
}

func (o *IDX) fit(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	t, dims, err := o.open(ctx, e, s)
	if err != nil {
		return nil, err
	}
	m.Input.Shape = dims
	m.Planes = []shard.Plane{{Role: shard.RoleX, Type: shard.U8, Count: shapes.Size(dims)}}
	if len(t.Columns) > 1 {
		m.Planes = append(m.Planes, shard.Plane{Role: shard.RoleClass, Type: shard.U8, Count: 1})
		m.Input.Target = shard.Target{Kind: shard.Class, Classes: o.Classes}
	}
	if o.Classes == 0 && len(t.Columns) > 1 {
		var most int
		most, _, err = maxLabel(ctx, t)
		m.Input.Target.Classes = most + 1
	}
	if err == nil {
		m.Fit.Columns, err = images.PixelChannels(ctx, o.Pixels, t, dims)
	}
	if err == nil {
		err = o.check(ctx, t, dims, s, m)
	}
	if err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

func (o *IDX) planes(m *shard.Manifest, labelled bool) ([]shard.Plane, error) {
	planes := []shard.Plane{{Role: shard.RoleX, Type: shard.U8, Count: shapes.Size(m.Input.Shape)}}
	if labelled && m.Input.Target.Kind == shard.Class {
		planes = append(planes, shard.Plane{Role: shard.RoleClass, Type: shard.U8, Count: 1})
	}
	return planes, nil
}

func (o *IDX) load(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	t, dims, err := o.open(ctx, e, s)
	if err != nil {
		return nil, err
	}
	if err := o.check(ctx, t, dims, s, m); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

func (o *IDX) each(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	return core.EachOf(ctx, o, e, s, m, f)
}

// check returns an error if a split does not match the training set that m describes. That is the case if its images
// have another shape, if only one of the two sets has labels, or if a label is out of range.
func (o *IDX) check(ctx context.Context, t *core.Table, dims []int, s core.Split, m *shard.Manifest) error {
	if !slices.Equal(dims, m.Input.Shape) {
		return &core.Error{Path: s.Path + ".images", File: s.Files.Images, Msg: "the images have the shape " + wording.Shape(dims) +
			", but the training images have " + wording.Shape(m.Input.Shape)}
	}
	if len(t.Columns) != len(m.Planes) {
		return &core.Error{Path: s.Path + ".labels", File: s.Files.Images, Msg: "only one of the training and test sets has labels; set labels for both or for neither"}
	}
	if len(t.Columns) < 2 {
		return nil
	}
	most, at, err := maxLabel(ctx, t)
	if err != nil || most < m.Input.Target.Classes {
		return err
	}
	lo, _ := s.Part.Range(t.Records)
	src := datafile.File{Field: s.Path + ".labels", Name: s.Files.Labels}
	if o.Classes > 0 {
		return src.RecordErrorf(lo+at, "label %d is out of range: data.classes is %d, so labels are 0 to %d", most, o.Classes, o.Classes-1)
	}
	return src.RecordErrorf(lo+at, "label %d is not in the training set, whose labels are 0 to %d; if the label is correct, set data.classes to the number of classes",
		most, m.Input.Target.Classes-1)
}

// maxLabel returns the largest label and the first record that has it.
func maxLabel(ctx context.Context, t *core.Table) (label int, at int64, err error) {
	label = -1
	err = t.Columns[1].Scan(ctx, t.Records, func(first int64, b []byte) {
		for i, v := range b {
			if int(v) > label {
				label, at = int(v), first+int64(i)
			}
		}
	})
	return label, at, err
}

// open returns the table of a split, and the shape of one image. The table's first column holds the images, and the
// second holds the labels if there are any. The shape is (channels, height, width), or (features) if the file stores
// flat vectors.
func (o *IDX) open(ctx context.Context, e *core.Env, s core.Split) (*core.Table, []int, error) {
	images, h, err := openIDX(ctx, e, s, "images", s.Files.Images, 2, 4, 0)
	if err != nil {
		return nil, nil, err
	}
	t := &core.Table{Table: &recordstore.Table{Columns: []recordstore.Column{images}}}
	lo, hi := s.Part.Range(h.Records)
	t.FirstNumber, t.Records = lo, hi-lo
	if s.Files.Labels != "" {
		labels, lh, err := openIDX(ctx, e, s, "labels", s.Files.Labels, 1, 1, 1)
		if err != nil {
			return nil, nil, errors.Join(err, t.Close())
		}
		t.Columns = append(t.Columns, labels)
		if lh.Records != h.Records {
			err := &core.Error{Path: s.Path + ".labels", File: s.Files.Labels, Msg: "the file holds " + wording.Plural(int(lh.Records), "label") + ", but " +
				s.Files.Images + " holds " + wording.Plural(int(h.Records), "image") + "; the images and labels files must belong to the same split"}
			return nil, nil, errors.Join(err, t.Close())
		}
	}
	if len(h.Dims) == 2 {
		return t, []int{1, h.Dims[0], h.Dims[1]}, nil
	}
	return t, h.Dims, nil
}

// openIDX returns the split's records in an IDX file as a table column. An uncompressed file is used in place, without
// copying.
//
// The last three arguments are the smallest and the largest number of dimensions that the file may have, and the index
// of the column in the table.
func openIDX(ctx context.Context, e *core.Env, s core.Split, key, name string, least, most, number int) (recordstore.Column, datafile.IDXHeader, error) {
	src, err := e.Open(s.Path+"."+key, name)
	if err != nil {
		return recordstore.Column{}, datafile.IDXHeader{}, err
	}
	r, err := src.Reader(ctx)
	if err != nil {
		return recordstore.Column{}, datafile.IDXHeader{}, errors.Join(err, src.Close())
	}
	h, err := src.ReadIDXHeader(r, key, least, most)
	if err != nil {
		return recordstore.Column{}, h, errors.Join(err, src.Close())
	}
	lo, hi := s.Part.Range(h.Records)
	if !src.IsPacked() {
		p := recordstore.Column{Name: name, Stride: h.RecordBytes(), File: src.OS, Offset: h.Bytes + lo*h.RecordBytes()}
		if err := src.CheckIDXSize(h); err != nil {
			return recordstore.Column{}, h, errors.Join(err, src.Close())
		}
		return p, h, nil
	}
	out := e.NewWriter(name, number, shard.Plane{Type: shard.U8, Count: int(h.RecordBytes())})
	// Deflate compresses by at most 1032:1. That bound keeps a damaged header from causing a huge allocation.
	out.Expect = min((hi-lo)*h.RecordBytes(), 1032*src.Size)
	defer out.Discard()
	if err := src.CopyIDX(r, h, lo, hi, out); err != nil {
		return recordstore.Column{}, h, errors.Join(err, src.Close())
	}
	p, err := out.Finish()
	return p, h, errors.Join(err, src.Close())
}

func (o *IDX) values(m *shard.Manifest) (core.ValueEncoder, error) {
	dims := m.Input.Shape
	return images.Values(m, images.Rules(new(images.Images)), func(out []byte, img *imagefile.Image) error {
		if len(dims) != 3 || dims[0] != 1 && dims[0] != 3 || dims[1] != img.Height || dims[2] != img.Width {
			return fmt.Errorf("the image has %d x %d pixels, but the model reads records of shape %s", img.Height, img.Width, wording.Shape(dims))
		}
		pixels := &images.Images{Height: dims[1], Width: dims[2], Grey: dims[0] == 1}
		images.Encoder(pixels).Encode(out, img)
		return nil
	}), nil
}
