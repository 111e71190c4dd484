package modelcmd

import (
	"encoding/binary"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"io"

	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// These constants set the layout of a grid of images. Small images are enlarged by an integer factor, to a height of at
// most tileSide pixels. Grey lines separate the images: seam is their width in pixels, and seamGrey is their
// brightness.
const (
	tileSide = 56
	seam     = 4
	seamGrey = 96
)

// maxTiles is the maximum number of images in a grid.
const maxTiles = 1 << 16

// grid arranges images of equal size in rows and columns, to form one large image.
type grid struct {
	height, width, columns, zoom int
	image                        *image.RGBA
}

// newGrid returns an empty grid whose tiles fit images of the same size as the given one.
func newGrid(p model.Picture, columns, rows int) *grid {
	g := &grid{height: p.Height, width: p.Width, columns: columns, zoom: max(1, tileSide/p.Height)}
	at := g.tile(rows*columns - 1)
	g.image = image.NewRGBA(image.Rect(0, 0, at.Max.X+seam, at.Max.Y+seam))
	draw.Draw(g.image, g.image.Bounds(), image.NewUniform(color.Gray{seamGrey}), image.Point{}, draw.Src)
	return g
}

// tile returns the rectangle of the i-th image in the grid, counting row by row.
func (g *grid) tile(i int) image.Rectangle {
	w, h := g.width*g.zoom, g.height*g.zoom
	x, y := seam+i%g.columns*(w+seam), seam+i/g.columns*(h+seam)
	return image.Rect(x, y, x+w, y+h)
}

// put draws an image into the i-th tile of the grid.
func (g *grid) put(i int, p model.Picture) {
	from, at := p.Image(), g.tile(i)
	for y := range at.Dy() {
		for x := range at.Dx() {
			g.image.Set(at.Min.X+x, at.Min.Y+y, from.At(x/g.zoom, y/g.zoom))
		}
	}
}

func (g *grid) write(w io.Writer) error { return png.Encode(w, g.image) }

// parseGrid parses a grid size of the form COLUMNSxROWS, such as 8x6.
func parseGrid(text string) (columns, rows int, err error) {
	var rest string
	n, _ := fmt.Sscanf(text+" .", "%dx%d %s", &columns, &rows, &rest)
	if n != 3 || rest != "." || columns < 1 || rows < 1 || columns > maxTiles || rows > maxTiles/columns {
		return 0, 0, usererr.Usage(fmt.Errorf("--grid %q: expected COLUMNSxROWS, such as 8x6, with at most %d images in total", text, maxTiles))
	}
	return columns, rows, nil
}

// writeIDXHeader writes the header of an IDX file, the format of MNIST, for count images with the same shape as the
// given one.
func writeIDXHeader(w io.Writer, p model.Picture, count int) error {
	dims := []int{count, p.Channels, p.Height, p.Width}
	if p.Channels == 1 {
		dims = []int{count, p.Height, p.Width}
	}
	header := []byte{0, 0, 8, byte(len(dims))}
	for _, d := range dims {
		header = binary.BigEndian.AppendUint32(header, uint32(d))
	}
	_, err := w.Write(header)
	return err
}
