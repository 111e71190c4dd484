package tables

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const (
	// defaultSide is the default height and width, in pixels, to which a table's images are resized.
	defaultSide = 64
	// DataURL is the prefix of a field that contains the image data itself instead of a path to the image.
	DataURL = "data:"
)

// imageField returns the job field that configures image columns. It reuses those options of the "images" format that
// do not depend on the training data.
func imageField() nn.Field {
	fields := slices.DeleteFunc(images.Format().Fields, func(f nn.Field) bool {
		return !slices.Contains([]string{"size", "grey", "stretch", "interpolation", "crop_pct", "crop_rounding", "background", "bit_depth", "black_level", "scale", "mean", "std"}, f.Name)
	})
	size := &fields[slices.IndexFunc(fields, func(f nn.Field) bool { return f.Name == "size" })]
	size.Required, size.Default = false, defaultSide
	return nn.Field{Name: "image", Type: nn.TypeMapping, Fields: fields,
		Summary: "how the images in `image` columns are resized and scaled. The fields are the same as in the format `images`. By default, images " +
			"become 64 x 64 pixels with values from 0 to 1"}
}

func decodeImageField(a nn.Args, bad core.Reporter) *images.Images {
	if !a.Has("image") {
		return nil
	}
	return images.Decode(a.Mapping("image"), func(field, format string, args ...any) { bad("image."+field, format, args...) }).(*images.Images)
}

func (o *CSV) image() *images.Images {
	if o.Image != nil {
		return o.Image
	}
	return &images.Images{Height: defaultSide, Width: defaultSide, Pixels: images.Pixels{Unit: true}}
}

// fitImage sets the shape and the scaling of an image column.
func fitImage(o *CSV, c *shard.Column) (err error) {
	image := o.image()
	c.Shape = []int{images.ChannelCount(image), image.Height, image.Width}
	c.Channels, err = images.GivenChannels(image.Pixels, c.Shape)
	if e := (*core.Error)(nil); errors.As(err, &e) {
		e.Path = strings.Replace(e.Path, "data.", "data.image.", 1)
	}
	return err
}

// InlineImage returns the data URL of an image file.
func InlineImage(file []byte) string {
	return DataURL + ";base64," + base64.StdEncoding.EncodeToString(file)
}

// imageReader reads the image files that a table refers to. Relative paths start at the folder that contains the table.
type imageReader struct {
	dir    datafile.Dir
	folder string
	table  string // the table's file name, without extensions
	// subfolders maps a column to the subfolders that may contain its images. It has entries only for columns whose
	// images are not directly in the table's folder.
	subfolders map[string][]string
}

// newImageReader returns a reader for the image files that a split refers to. It returns nil if the table was piped in
// or uploaded, because the sender must not be able to read this machine's files.
//
// If the table is a folder of files, image paths are relative to that folder. If the table is a glob pattern, they are
// relative to the part before the first wildcard.
func newImageReader(e *core.Env, s core.Split) *imageReader {
	if e.Copied != "" {
		return nil
	}
	folder, pattern := e.Scope.Glob(e.Root, s.Files.Path)
	if info, err := e.Scope.Stat(e.Resolve(folder)); pattern == "" && (err != nil || !info.IsDir()) {
		folder = path.Dir(pathscope.ToSlash(folder))
	}
	table, _, _ := strings.Cut(path.Base(pathscope.ToSlash(s.Files.Path)), ".")
	return &imageReader{dir: e.Dir, folder: pathscope.ToSlash(folder), table: table}
}

// resolve returns the full path of an image file, given the column and the file name that is written in it.
func (r *imageReader) resolve(column, name string) string {
	if folders := r.subfolders[column]; len(folders) == 1 {
		return r.resolveIn(folders[0], name)
	}
	return r.resolveIn(".", name)
}

func (r *imageReader) resolveIn(subfolder, name string) string {
	if !pathscope.IsAbs(name) {
		name = path.Join(r.folder, subfolder, pathscope.ToSlash(name))
	}
	return r.dir.Resolve(name)
}

func (r *imageReader) isFile(full string) bool {
	info, err := r.dir.Scope.Stat(full)
	return err == nil && info.Mode().IsRegular()
}

// read returns the contents of the image file for a field, which is either a path or a data URL.
func (r *imageReader) read(column, field string) ([]byte, error) {
	if _, data, ok := strings.Cut(field, ";base64,"); ok && strings.HasPrefix(field, DataURL) {
		file, err := base64.StdEncoding.DecodeString(data)
		if err != nil {
			return nil, fmt.Errorf("is not a valid data URL: %w", err)
		}
		return file, nil
	}
	if r == nil {
		return nil, errors.New("is a path, but image paths only work in a table that is read from a file; send the image as a data URL, data:image/png;base64,…")
	}
	full := r.resolve(column, field)
	if info, err := r.dir.Scope.Stat(full); errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		return nil, errors.New(r.notFound(column))
	}
	return images.File{File: inventory.File{Open: func() (io.ReadCloser, error) { return r.dir.Scope.Open(full) }}}.Read()
}

// encodeImage reads the image that a field refers to, and schedules it to be decoded into the current record. A missing
// image is encoded as black.
func (c *RowEncoder) encodeImage(col *csvColumn, field string, missing bool) error {
	if missing {
		clear(col.slot)
		return nil
	}
	col.Present++
	if col.Present == 1 {
		c.warnOfFolder(col)
	}
	where := c.Rows.Source.LineErrorf(c.Rows.Line, "column %q: %q ", col.Name, wording.Clip(field))
	file, err := c.images.read(col.Name, field)
	if err != nil {
		return where.Append("%v", err)
	}
	image := &offload.Image{File: file, Rules: images.Rules(c.Opts.image()), Resize: images.Encoder(c.Opts.image())}
	image.Resize.Channels, image.Resize.Height, image.Resize.Width = col.Shape[0], col.Shape[1], col.Shape[2]
	return c.schedule(offload.Item{Image: image}, func(r offload.Result, _ *[]core.Warning) error {
		if r.Broken != "" {
			return where.Append("%s", r.Broken)
		}
		images.NoteBits(c.Seen, &r.Original)
		copy(col.slot, r.Pixels)
		return nil
	})
}

// ImageFiles returns the sorted paths of all existing files that a table's image columns refer to.
func ImageFiles(ctx context.Context, options *CSV, e *core.Env, from core.Split) ([]string, error) {
	s := csvSource{WithDefaults(options), e, from}
	o := s.opts
	columns := imageColumns(o)
	if len(columns) == 0 {
		return nil, nil
	}
	s.Part = partition.Part{Skip: s.Files.Skip, Take: s.Files.Take}
	images, files := s.locateImages(ctx, columns, NamedColumns(o)), map[string]bool{}
	rows, err := s.rows(ctx, "reading", NamedColumns(o))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	fields, err := rows.FindFor("data.columns", columns)
	for err == nil {
		if err = rows.Next(); err != nil {
			break
		}
		for i, at := range fields {
			if name := rows.Field(at); !strings.HasPrefix(name, DataURL) && images.isFile(images.resolve(columns[i], name)) {
				files[strings.Clone(images.resolve(columns[i], name))] = true
			}
		}
	}
	if err != io.EOF {
		return nil, err
	}
	return slices.Sorted(maps.Keys(files)), nil
}
