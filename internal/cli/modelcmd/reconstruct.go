package modelcmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// reconstruct writes an image with rows of input records, and the autoencoder's reconstructions below each row. For a
// denoising autoencoder, a row with the noisy inputs lies between the two.
func reconstruct(ctx context.Context, warn io.Writer, m *opened, path string, columns, rows int) error {
	records, err := m.stream()
	if err != nil {
		return err
	}
	var c failures
	var g *grid
	// The output image is divided into horizontal bands. A band is a row of input images, together with the rows below
	// it that show the same records with noise or reconstructed. We also count the records that have been drawn so far.
	rowsPerBand, done := 2, 0
	for r, err := range m.Reconstruct(ctx, records) {
		var bad *model.RecordError
		switch {
		case errors.Is(err, model.ErrNoAutoencoder):
			return usererr.Usage(usererr.Hint(err, "leave out --out to print the predictions instead"))
		case err != nil && !errors.As(err, &bad):
			return badData(err)
		}
		c.count(err)
		if err != nil {
			continue
		}
		if g == nil {
			if r.Repairs {
				rowsPerBand = 3
			}
			rows = max(rows/rowsPerBand, 1) * rowsPerBand
			g = newGrid(r.Record, columns, rows)
		}
		at := done/columns*rowsPerBand*columns + done%columns
		g.put(at, r.Record)
		if r.Repairs {
			g.put(at+columns, r.Seen)
		}
		g.put(at+(rowsPerBand-1)*columns, r.Made)
		done++
		if done == rows/rowsPerBand*columns {
			break
		}
	}
	if g != nil {
		err = outfile.Replace(path, g.write)
	}
	if err := c.report(warn, err); err != nil {
		return err
	}
	if g != nil {
		fmt.Fprintf(warn, "wrote %s to %s\n", display.Plural(done, "reconstruction"), display.OneLine(path))
	}
	return c.err()
}
