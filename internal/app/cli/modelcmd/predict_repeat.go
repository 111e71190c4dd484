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
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
)

// predictRequest is a line of input of predict --repeat, which Model of the Python package runs. Its fields replace
// the flags of their names.
type predictRequest struct {
	Records string   `json:"records"`
	Top     string   `json:"top"`
	Keep    []string `json:"keep"`
}

// predictReply is the line that answers a predictRequest, with what the command would have printed.
type predictReply struct {
	Stdout string `json:"stdout"`
	Stderr string `json:"stderr"`
	Error  string `json:"error,omitempty"`
	Usage  bool   `json:"usage,omitempty"` // the error is in the request or its records
}

// answerRequests answers requests until in ends. That also stops the current one, because its sender has died.
// The goroutine that reads lives until then.
func (p *predicting) answerRequests(ctx context.Context, in io.Reader, out io.Writer, m *opened) error {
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
			if err := display.JSONLine(out, p.reply(ctx, r, m)); err != nil {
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

func (p *predicting) reply(ctx context.Context, r predictRequest, m *opened) predictReply {
	if r.Records == "" || r.Records == "-" {
		return predictReply{Error: "records: expected a file", Usage: true}
	}
	m.use.records, p.top, p.keep = r.Records, r.Top, r.Keep
	var stdout, stderr strings.Builder
	err := cmp.Or(p.check(), m.guard(ctx))
	if err == nil {
		err = m.use.explainColumns(p.run(ctx, &stdout, &stderr, m), m.Embeds())
	}
	if err != nil {
		return predictReply{Error: err.Error(), Usage: usererr.IsUsage(err)}
	}
	return predictReply{Stdout: stdout.String(), Stderr: stderr.String()}
}
