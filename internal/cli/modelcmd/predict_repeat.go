package modelcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/userio/display"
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

// predictReply is the reply format for Python packages up to release 0.8. It contains the output that the predict
// command would have printed.
type predictReply struct {
	Stdout string `json:"stdout"`
	Stderr string `json:"stderr"`
	Error  string `json:"error,omitempty"`
	Usage  bool   `json:"usage,omitempty"` // Usage is true if the error was caused by the request or its records.
}

// answerRequests answers prediction requests until the input ends. The end of the input means that the parent process
// has died, so it also cancels the request in progress. The goroutine that reads the input runs until then.
func (p *predicting) answerRequests(ctx context.Context, in io.Reader, stdout, stderr io.Writer, m *opened) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	requests := make(chan predictRequest)
	go func() {
		for decoder := json.NewDecoder(in); ctx.Err() == nil; {
			var r predictRequest
			if err := decoder.Decode(&r); err != nil {
				stop(fmt.Errorf("--repeat: read a request: %w", err))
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
			if err := p.reply(ctx, r, stdout, stderr, m); err != nil {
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

// reply answers one request. Prediction errors are sent to the parent process, so reply itself fails only if the parent
// is gone.
func (p *predicting) reply(ctx context.Context, r predictRequest, stdout, stderr io.Writer, m *opened) error {
	if parent := pipe.Of(stderr); parent != nil {
		if err := p.runRequest(ctx, r, stdout, stderr, m); err != nil {
			parent.Fail(err)
		}
		return parent.Send(pipe.Event{Result: struct{}{}})
	}

	var output, log strings.Builder
	if err := p.runRequest(ctx, r, &output, &log, m); err != nil {
		return display.JSONLine(stdout, predictReply{Error: err.Error(), Usage: usererr.IsUsage(err)})
	}
	return display.JSONLine(stdout, predictReply{Stdout: output.String(), Stderr: log.String()})
}

func (p *predicting) runRequest(ctx context.Context, r predictRequest, stdout, stderr io.Writer, m *opened) error {
	if r.Records == "" || r.Records == "-" {
		return usererr.Usage(errors.New("records: expected a file"))
	}

	m.use.records, p.top, p.keep = r.Records, r.Top, r.Keep
	if err := cmp.Or(p.check(), m.guard(ctx)); err != nil {
		return err
	}
	return m.use.explainColumns(p.run(ctx, stdout, stderr, m), m.Embeds())
}
