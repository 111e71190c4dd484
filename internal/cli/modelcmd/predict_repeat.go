package modelcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// predictRequest is one line of input to `lockstep predict --repeat`. The Python package's Model class runs that
// command to keep a model loaded between calls. Each field overrides the flag of the same name.
type predictRequest struct {
	Records string   `json:"records"`
	Top     string   `json:"top"`
	Keep    []string `json:"keep"`
}

// answerRequests answers prediction requests until the input ends. The end of the input means that the parent process
// has died, so it also cancels the request in progress. The goroutine that reads the input runs until then.
func (p *predicting) answerRequests(ctx context.Context, in io.Reader, stdout, stderr io.Writer, m *opened) error {
	parent := pipe.Of(stderr)
	if parent == nil {
		return pipe.ErrOldParent
	}

	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	requests := make(chan predictRequest)
	go func() {
		for decoder := json.NewDecoder(in); ctx.Err() == nil; {
			var r predictRequest
			if err := decoder.Decode(&r); err != nil {
				stop(fmt.Errorf("--repeat: cannot read the next request: %w", err))
				return
			}
			select {
			case requests <- r:
			case <-ctx.Done():
			}
		}
	}()
	for {
		select {
		case r := <-requests:
			// A failed prediction is reported to the parent, which may then send further requests.
			if err := p.runRequest(ctx, r, stdout, stderr, m); err != nil {
				parent.Fail(err)
			}
			if err := parent.Send(pipe.Event{Result: struct{}{}}); err != nil {
				return err
			}
		case <-ctx.Done():
			if err := context.Cause(ctx); !errors.Is(err, io.EOF) {
				return err
			}
			return nil
		}
	}
}

func (p *predicting) runRequest(ctx context.Context, r predictRequest, stdout, stderr io.Writer, m *opened) error {
	if r.Records == "" || r.Records == "-" {
		return usererr.Usage(errors.New(`--repeat: each request must give the path of an input file in its "records" field`))
	}

	m.use.records, p.top, p.keep = r.Records, r.Top, r.Keep
	if err := cmp.Or(p.check(), m.guard(ctx)); err != nil {
		return err
	}
	return m.use.explainColumns(p.run(ctx, stdout, stderr, m), m.Embeds())
}
