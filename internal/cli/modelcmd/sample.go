package modelcmd

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// sampling holds the flags of `lockstep sample`.
type sampling struct {
	out, grid     string
	count         int
	seed          uint64
	columns, rows int // columns and rows are parsed from --grid. They are 0 if the output is an IDX file.
}

// NewSample returns the `lockstep sample` command.
func NewSample(r job.Reader) *cobra.Command {
	u := modelUse{job: jobfile.File{Reader: r}}
	var s sampling
	cmd := &cobra.Command{
		Use:   "sample MODEL --job FILE --out FILE",
		Short: "Generate images with a GAN or a variational autoencoder",
		Long: `Generate images from random numbers, with the model of a GAN or of a variational
autoencoder. If the name of the output file ends in .png, it gets a grid of images.
If it ends in .idx or -ubyte, or has no ending, it becomes an IDX file, which "format:
idx" reads. Image i depends only on the model, the seed and i, so it is the same on
every machine and for any number of images.`,
		Example: `  lockstep sample fashion-dcgan.safetensors --job examples/fashion-dcgan/job.yaml --grid 10x10 --out samples.png
  lockstep sample fashion-dcgan.safetensors --job examples/fashion-dcgan/job.yaml --count 1000 --out samples-idx3-ubyte`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.check(); err != nil {
				return err
			}
			kind := outfile.IDX
			if s.columns > 0 {
				kind = outfile.PNG
			}
			u.path, u.outputs = args[0], outfile.Named("--out", s.out, kind)
			m, err := u.open(cmd.Context())
			if err != nil {
				return err
			}
			defer m.Close()
			if err := s.write(m); err != nil {
				return err
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), s.out+": "+display.Plural(s.count, "image"))
			return err
		},
	}
	u.addJob(cmd)
	u.addCompute(cmd)
	flags := cmd.Flags()
	flags.StringVarP(&s.out, "out", "o", "", "file to write: .png for a grid; .idx, -ubyte or no ending for IDX")
	flags.StringVar(&s.grid, "grid", "8x8", "columns and rows of the grid")
	flags.IntVar(&s.count, "count", 64, "number of images in an IDX file")
	flags.Uint64Var(&s.seed, "seed", 0, "random seed of the samples")
	return cmd
}

// check validates the flags that can be checked without loading the model.
func (s *sampling) check() error {
	ending := strings.ToLower(filepath.Ext(s.out))
	switch {
	case s.out == "":
		return usererr.Usage(errors.New("--out is missing: give the file to write"))
	case ending == ".png":
		var err error
		s.columns, s.rows, err = parseGrid(s.grid)
		s.count = s.columns * s.rows
		return err
	case ending != "" && ending != ".idx" && !strings.HasSuffix(ending, "-ubyte"):
		return usererr.Usage(usererr.Hint(fmt.Errorf("--out %s: images can only be written as PNG or IDX", s.out),
			"for PNG, end the name in .png; for IDX, end it in .idx or -ubyte, or use no extension"))

	case s.count < 1 || s.count > maxTiles:
		return usererr.Usage(fmt.Errorf("--count %d: expected 1 to %d", s.count, maxTiles))
	}
	return nil
}

// sampleBatchSize is the number of images that are generated in one batch.
const sampleBatchSize = 256

// write generates the images and writes the file.
func (s *sampling) write(m *opened) error {
	if s.columns == 0 {
		return outfile.Replace(s.out, func(w io.Writer) error {
			return s.each(m, func(i int, p model.Picture) error {
				if i == 0 {
					if err := writeIDXHeader(w, p, s.count); err != nil {
						return err
					}
				}
				_, err := w.Write(p.Pixels)
				return err
			})
		})
	}
	var g *grid
	err := s.each(m, func(i int, p model.Picture) error {
		if i == 0 {
			g = newGrid(p, s.columns, s.rows)
		}
		g.put(i, p)
		return nil
	})
	if err != nil {
		return err
	}
	return outfile.Replace(s.out, g.write)
}

// each generates the images in batches, and passes every image and its index to the callback.
func (s *sampling) each(m *opened, f func(i int, p model.Picture) error) error {
	for first := 0; first < s.count; first += sampleBatchSize {
		pictures, err := m.Sample(s.seed, first, min(s.count-first, sampleBatchSize))
		if errors.Is(err, model.ErrMakesNothing) {
			err = usererr.Hint(err, "to see what an autoencoder reconstructs from records, run lockstep predict --out pictures.png")
		}
		if err != nil {
			return usererr.Usage(err)
		}
		for i, p := range pictures {
			if err := f(first+i, p); err != nil {
				return err
			}
		}
	}
	return nil
}
