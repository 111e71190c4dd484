package modelcmd

import (
	"encoding/binary"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"io"

	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// Images smaller than tileSide pixels are enlarged, up to that size. Grey seams separate
// them.
const (
	tileSide = 56
	seam     = 4
	seamGrey = 96
)

// maxTiles is the maximum number of images in a grid.
const maxTiles = 1 << 16

// grid is an image of several images of the same size in rows and columns.
type grid struct {
	height, width, columns, zoom int
	image                        *image.RGBA
}

// newGrid returns an empty grid for images of the size of p.
func newGrid(p model.Picture, columns, rows int) *grid {
	g := &grid{height: p.Height, width: p.Width, columns: columns, zoom: max(1, tileSide/p.Height)}
	at := g.tile(rows*columns - 1)
	g.image = image.NewRGBA(image.Rect(0, 0, at.Max.X+seam, at.Max.Y+seam))
	draw.Draw(g.image, g.image.Bounds(), image.NewUniform(color.Gray{seamGrey}), image.Point{}, draw.Src)
	return g
}

// tile returns the place of image i.
func (g *grid) tile(i int) image.Rectangle {
	w, h := g.width*g.zoom, g.height*g.zoom
	x, y := seam+i%g.columns*(w+seam), seam+i/g.columns*(h+seam)
	return image.Rect(x, y, x+w, y+h)
}

// put draws p as image i.
func (g *grid) put(i int, p model.Picture) {
	from, at := p.Image(), g.tile(i)
	for y := range at.Dy() {
		for x := range at.Dx() {
			g.image.Set(at.Min.X+x, at.Min.Y+y, from.At(x/g.zoom, y/g.zoom))
		}
	}
}

func (g *grid) write(w io.Writer) error { return png.Encode(w, g.image) }

// parseGrid parses columns and rows, such as 8x6.
func parseGrid(text string) (columns, rows int, err error) {
	var rest string
	n, _ := fmt.Sscanf(text+" .", "%dx%d %s", &columns, &rows, &rest)
	if n != 3 || rest != "." || columns < 1 || rows < 1 || columns > maxTiles || rows > maxTiles/columns {
		return 0, 0, usererr.Usage(fmt.Errorf("--grid %q: expected columns and rows, such as 8x6, for at most %d images", text, maxTiles))
	}
	return columns, rows, nil
}

// writeIDXHeader writes the header of an IDX file for count images like p.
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
