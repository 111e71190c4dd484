package modelcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/pipe"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
)

// predictRequest is a line of input of predict --repeat, which Model of the Python package runs. Its fields replace
// the flags of their names.
type predictRequest struct {
	Records string   `json:"records"`
	Top     string   `json:"top"`
	Keep    []string `json:"keep"`
}

// predictReply answers a predictRequest of a package up to release 0.8, with what the command would have printed.
type predictReply struct {
	Stdout string `json:"stdout"`
	Stderr string `json:"stderr"`
	Error  string `json:"error,omitempty"`
	Usage  bool   `json:"usage,omitempty"` // the error is in the request or its records
}

// answerRequests answers requests until in ends. That also stops the current one, because its sender has died.
// The goroutine that reads lives until then.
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

// reply answers a request. It fails only if the parent is gone.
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
