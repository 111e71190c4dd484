package images

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Images holds the options of format images. A split is a folder with one subfolder of images per class, or any number
// of tar archives of such folders, WebDataset archives or Parquet files. The images may be JPEG, PNG, WebP, GIF, BMP,
// TIFF or PNM files.
type Images struct {
	// Height and Width are the size in pixels to which every image is resized.
	Height, Width int
	// Grey converts images to grayscale, with one channel instead of three.
	Grey bool
	// Stretch resizes the whole image, even if that changes its aspect ratio. Otherwise the center is cropped to the
	// target aspect ratio first.
	Stretch bool
	// Bicubic resizes with the bicubic filter instead of the bilinear one.
	Bicubic bool
	// CropPct, unless it is 0, resizes the image to the target size divided by CropPct, and then crops the center.
	// CropDown rounds the offset of that crop down, instead of rounding half to even.
	CropPct  float64
	CropDown bool
	// Black composites transparent images onto a black background instead of a white one.
	Black bool
	// BitDepth is the number of bits that 16-bit images actually use, from 8 to 16. The largest value with that many
	// bits becomes white. Zero means 16.
	BitDepth int
	// BlackLevel is subtracted from the values of 16-bit images before BitDepth is applied.
	BlackLevel int
	// SkipUnlabeled leaves out the images whose label is -1, or null in Parquet.
	SkipUnlabeled bool
	// Masks lists the name patterns of segmentation masks, such as "*mask*.png". A file with such a name is left out if
	// the split has the photo that belongs to it.
	Masks []string
	// Broken is the largest fraction of a split's images that may be undecodable. Such images are skipped. If Broken is
	// 0, any broken image is an error.
	Broken float64
	// Decoder is the version of the rules for reading image files. Zero means version 2.
	Decoder int
	Pixels
}

// Reader implements dataset.Options. It is called by package dataset, and is not meant for other programs.
func (o *Images) Reader() core.Reader {
	return core.Reader{Fit: o.fit, Planes: o.planes, Load: o.load, Each: o.each, Values: o.values, Hooks: o.hooks()}
}

// Format returns the format's entry in the catalogue of data formats.
func Format() core.Format {
	return core.Format{
		Entry: nn.Entry{
			Name: "images",
			Summary: "a folder with one subfolder of images per class. The data can also be tar archives of such folders, WebDataset archives or " +
				"Parquet files. Images can be JPEG, PNG, WebP, GIF, BMP, TIFF or PNM files",
			Fields: append(append(core.FilesFields("path", "under", "stratify", "folds", "fold"), PixelFields()...),
				nn.Field{Name: "size", Type: nn.TypeIntegers, Required: true, Min: core.Bound(1), Max: core.Bound(maxSide), Summary: "height and width in pixels, or one number for both"},
				nn.Field{Name: "grey", Type: nn.TypeBoolean, Default: false, Summary: "reads images as grayscale: one channel instead of red, green and blue"},
				nn.Field{Name: "stretch", Type: nn.TypeBoolean, Default: false,
					Summary: "resizes the whole image to the size, instead of a center crop that keeps the aspect ratio. " +
						"lockstep turns this on unless the job sets a `crop_pct` below 1 or continues a model"},
				nn.Field{Name: "interpolation", Type: nn.TypeText, Default: "bilinear", Values: []string{"bilinear", "bicubic"}, Summary: "the resampling filter, antialiased as in Pillow"},
				nn.Field{Name: "crop_pct", Type: nn.TypeNumber, Min: core.Bound(0.1), Max: core.Bound(1),
					Summary: "resizes the image to size/crop_pct and then crops the center, as timm does. Without this field, lockstep takes the largest center crop and resizes it"},
				nn.Field{Name: "crop_rounding", Type: nn.TypeText, Default: "even", Values: []string{"even", "down"},
					Summary: "how the center crop of `crop_pct` rounds an offset of half a pixel. `even` matches timm and torchvision, and `down` matches the transformers library"},
				nn.Field{Name: "background", Type: nn.TypeText, Default: "white", Values: []string{"white", "black"}, Summary: "the color behind transparent pixels"},
				nn.Field{Name: "bit_depth", Type: nn.TypeInteger, Min: core.Bound(8), Max: core.Bound(16),
					Summary: "the number of bits that 16-bit images actually use, such as 12 for values up to 4095. Higher values become white. " +
						"lockstep estimates this from the training images. A resolved job without the field has 16"},
				nn.Field{Name: "black_level", Type: nn.TypeInteger, Min: core.Bound(0), Max: core.Bound(65535),
					Summary: "an offset that is subtracted from the pixels of 16-bit images before `bit_depth` applies. Lower values become black. " +
						"lockstep estimates this from the training images. A resolved job without the field has 0"},
				SkipUnlabeledField(),
				nn.Field{Name: "masks", Type: nn.TypeTexts,
					Summary: "how the segmentation masks among the images are named, such as `*.png` or `*mask*.png`. A mask is left out if its photo is in " +
						"the same split. lockstep finds the masks and fills in this field. With `[]`, all files are examples"},
				nn.Field{Name: "broken", Type: nn.TypeNumber, Default: 0.0, Min: core.Bound(0), Max: core.Bound(1),
					Summary: "the largest fraction of a split's images that may be unreadable. lockstep skips unreadable images up to this limit, and reports an error above it"},
				nn.Field{Name: "decoder", Type: nn.TypeInteger, Default: defaultDecoder, Min: core.Bound(FirstDecoder), Max: core.Bound(NewestDecoder),
					Summary: "the version of the rules for reading image folders, which you normally leave out. Version 1 reads only .jpg, .jpeg and .png " +
						"files, ignores their EXIF orientation, and treats hidden folders as classes. Version 3 normalizes class names to Unicode NFC, and lockstep " +
						"chooses it for a new job whose class names need that"},
				core.SplitterField(), core.UnseenField()),
		},
		Decode: Decode,
	}
}

// SkipUnlabeledField returns the schema of the job field data.skip_unlabeled, which tables support too.
func SkipUnlabeledField() nn.Field {
	return nn.Field{Name: "skip_unlabeled", Type: nn.TypeBoolean, Default: false,
		Summary: "skips unlabeled records, whose class is -1 or null. When you train directly from a data file, lockstep turns this on if -1 occurs " +
			"next to classes that count from 0"}
}

// Decode converts the job fields of format images to its options.
func Decode(a nn.Args, bad core.Reporter) core.Options {
	o := &Images{Grey: a.Bool("grey"), Stretch: a.Bool("stretch"), Black: a.Text("background") == "black",
		Bicubic: a.Text("interpolation") == "bicubic", CropPct: a.Float("crop_pct"), CropDown: a.Text("crop_rounding") == "down",
		BitDepth: a.Int("bit_depth"), BlackLevel: a.Int("black_level"), SkipUnlabeled: a.Bool("skip_unlabeled"), Masks: a.Texts("masks"),
		Broken: a.Float("broken"), Decoder: a.Int("decoder"), Pixels: DecodePixels(a, bad)}
	size := a.Ints("size")
	if len(size) != 1 && len(size) != 2 {
		bad("size", "the size has %s; expected height and width, or one number for both", wording.Plural(len(size), "number"))
		return o
	}
	o.Height, o.Width = size[0], size[len(size)-1]
	return o
}

// maxSide is the maximum height and width of a resized image, and maxFileBytes is the maximum size of an image file.
const (
	maxSide      = 4096
	maxFileBytes = 256 << 20
)

// ChannelCount returns 1 for grey images, and otherwise 3.
func ChannelCount(o *Images) int {
	if o.Grey {
		return 1
	}
	return 3
}

func (o *Images) fit(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	ctx = WithListings(ctx)
	classes := map[string]bool{}
	err := o.files(ctx, e, s, func(f File) error {
		classes[f.class] = true
		s.Images++
		return nil
	})
	// The test fold may contain all images of a class, so collect the classes from all folds.
	if err == nil && s.Holdout != nil && s.Holdout.Test.Folds > 0 {
		err = o.files(ctx, e, s.Whole(), func(f File) error {
			classes[f.class] = true
			return nil
		})
	}
	if err != nil {
		return nil, err
	}
	if len(classes) == 0 {
		return nil, o.noFiles(ctx, e, s)
	}
	dims := []int{ChannelCount(o), o.Height, o.Width}
	m.Fit.Classes, m.Fit.Decoder = encoder.Sorted(classes), cmp.Or(o.Decoder, defaultDecoder)
	m.Input = shard.Input{Shape: dims, Target: shard.Target{Kind: shard.Class, Classes: len(classes)}}
	m.Planes = []shard.Plane{
		{Role: shard.RoleX, Type: shard.U8, Count: shapes.Size(dims)},
		{Role: shard.RoleClass, Type: shard.U16, Count: 1},
	}
	t, err := o.load(ctx, e, s, m)
	if err != nil {
		return nil, err
	}
	if m.Fit.Columns, err = PixelChannels(ctx, o.Pixels, t, dims); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

func (o *Images) planes(m *shard.Manifest, labelled bool) ([]shard.Plane, error) {
	dims := []int{ChannelCount(o), o.Height, o.Width}
	planes := []shard.Plane{{Role: shard.RoleX, Type: shard.U8, Count: shapes.Size(dims)}}
	if labelled {
		planes = append(planes, shard.Plane{Role: shard.RoleClass, Type: shard.U16, Count: 1})
	}
	return planes, core.SameInput(m, dims, 0)
}

// Fitted returns a copy of o with the decoder version that was used for the training images.
func Fitted(o *Images, fit shard.Fit) *Images {
	c := *o
	c.Decoder = max(fit.Decoder, FirstDecoder)
	return &c
}

func (o *Images) load(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	ctx = WithListings(ctx)
	l, err := list(ctx, e, s)
	if err != nil {
		return nil, err
	}

	o = Fitted(o, m.Fit)
	t, err := o.keptTable(ctx, e, s, m)
	if t == nil && err == nil {
		t, err = o.decodeTable(ctx, e, s, m)
	}
	if err == nil {
		warnImages(s.Seen, s.Path, l)
	}
	return t, err
}

// decodeTable decodes all images of a split.
func (o *Images) decodeTable(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	left := leftOut{maxFraction: o.Broken, seen: s.Seen}
	t, err := core.TableOf(ctx, o, e, s, m, left.add)
	if errors.Is(err, errBroken) {
		return nil, o.explain(ctx, e, s, (*datafile.Error)(left.first))
	}
	if err != nil {
		return nil, err
	}
	if err := left.check(t.Records); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

// bad returns an Error about the image.
func (f File) bad(s core.Split, cause error, format string, args ...any) *core.Error {
	e := &core.Error{Path: s.Path, File: s.Files.Path, Msg: fmt.Sprintf(format, args...), Err: cause}
	if f.part != "" {
		e.File, e.Record, e.HasRecord = f.part, f.record, true
	}
	if f.Name != e.File && f.Name != "" {
		e.Msg = f.Name + ": " + e.Msg
	}
	return e
}

// Head returns the first bytes of the file, or nothing if the file cannot be read.
func (f File) Head() []byte {
	if f.content == nil {
		return f.File.Head()
	}
	content, _ := f.content()
	return content
}

// Read returns the whole file.
func (f File) Read() ([]byte, error) {
	if f.content != nil {
		return f.content()
	}
	r, err := f.Open()
	if err != nil {
		return nil, err
	}
	defer r.Close() // Ignore the error: the file was only read.

	var size int64
	if file, ok := r.(fs.File); ok {
		if info, err := file.Stat(); err == nil {
			size = info.Size()
		}
	}
	return readAll(r, size)
}

// readAll reads a whole image file, and returns an error if it is larger than maxFileBytes. The expected size is given
// so that the buffer can be allocated in advance.
func readAll(r io.Reader, size int64) ([]byte, error) {
	buf := bytes.NewBuffer(make([]byte, 0, min(size, maxFileBytes)+bytes.MinRead))
	n, err := buf.ReadFrom(io.LimitReader(r, maxFileBytes+1))
	if err == nil && n > maxFileBytes {
		err = fmt.Errorf("is larger than %d MiB; make it smaller", maxFileBytes>>20)
	}
	return buf.Bytes(), err
}

// Rules returns the settings with which an image file is decoded to pixels.
func Rules(o *Images) imagefile.Rules {
	r := imagefile.Rules{Stored: o.Decoder == FirstDecoder, BitDepth: o.BitDepth, BlackLevel: o.BlackLevel}
	if !o.Black {
		r.Background = 255
	}
	return r
}

// Encoder returns the settings with which a decoded image is cropped and resized for a record.
func Encoder(o *Images) imagefile.Resize {
	return imagefile.Resize{Channels: ChannelCount(o), Height: o.Height, Width: o.Width, Stretch: o.Stretch,
		Bicubic: o.Bicubic, CropPct: o.CropPct, CropDown: o.CropDown}
}

// given implements core.Hooks.Given. It sets the input shape and the normalization of m from the options alone, without
// training images.
func (o *Images) given(m *shard.Manifest, _ []string) (err error) {
	if o.Normalise {
		return &core.Error{Path: "data.normalise", Msg: "cannot compute the mean and standard deviation without training images; set data.mean and data.std instead"}
	}
	m.Input.Shape = []int{ChannelCount(o), o.Height, o.Width}
	m.Fit.Decoder = cmp.Or(o.Decoder, defaultDecoder)
	m.Fit.Columns, err = GivenChannels(o.Pixels, m.Input.Shape)
	return err
}
