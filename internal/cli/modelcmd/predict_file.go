package modelcmd

import (
	"context"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
)

// outputs returns the file that the command writes, with its kind. The flags must have been checked.
func (p *predicting) outputs() []outfile.Output {
	kind := outfile.Predictions
	switch {
	case p.columns > 0:
		kind = outfile.PNG
	case p.format == formatArray:
		kind = outfile.Array
	case p.format == formatText, p.tally:
		kind = outfile.Text
	}
	return outfile.Named("--out", p.out, kind)
}

// replace writes the file of the predictions. Plain text and arrays do not show whether they are earlier predictions or
// the user's data, so such a file is moved aside unless lockstep remembers writing it.
func (p *predicting) replace(ctx context.Context, log io.Writer, write func(io.Writer) error) error {
	var origin *outfile.Origin
	if p.outputs()[0].Kind != outfile.Predictions {
		origin = &outfile.Origin{Source: p.out}
	}
	return origin.Replace(ctx, p.out, log, write)
}

// save writes the predictions to the file given by --out, and reports how many it wrote.
func (p *predicting) save(ctx context.Context, warn io.Writer, m *opened) (c failures, err error) {
	err = p.replace(ctx, warn, func(w io.Writer) (err error) {
		c, err = p.print(ctx, w, warn, m)
		return err
	})
	if err != nil {
		return c, err
	}

	what := display.Count(c.predictions, "prediction", "predictions")
	if p.tally {
		what = "the tally of " + what
	}
	return c, errorOf(fmt.Fprintf(warn, "wrote %s to %s\n", what, display.OneLine(p.out)))
}
