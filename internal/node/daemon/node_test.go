package daemon

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func TestLogEntriesStayText(t *testing.T) {
	const text = "a\x1b\u009b\nb"
	for format, want := range map[string]string{
		"text": `a\x1b\u009b\nb` + "\t" + `{"job": "a\u001b\u009b\nb"}` + "\n",
		"json": `"job":"a\u001b` + "\u009b" + `\nb"}` + "\n",
	} {
		var out strings.Builder
		log, err := (&common{logLevel: "info", logFormat: format}).logger(&out)
		if err != nil {
			t.Fatal(err)
		}
		if log.Info(text, zap.String("job", text)); !strings.HasSuffix(out.String(), want) {
			t.Errorf("%s: got %q, want the end %q", format, &out, want)
		}
	}
}

// A node that stops when asked to returns no error.
func TestStoppedNodes(t *testing.T) {
	t.Setenv("LOCKSTEP_HOME", t.TempDir())
	silent, err := net.Listen("tcp", "127.0.0.1:0") // the default address may be that of a real cluster
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()

	for cmd, args := range map[*cobra.Command][]string{Coordinator(nn.Kinds{}): nil, Worker(nn.Kinds{}): {"--coordinators", silent.Addr().String()}} {
		ctx, stop := context.WithCancel(t.Context())
		time.AfterFunc(200*time.Millisecond, stop)
		cmd.SetArgs(append(args, "--id", "n1", "--listen", "127.0.0.1:0", "--log-level", "error"))
		if err := cmd.ExecuteContext(ctx); err != nil {
			t.Errorf("%s: %v", cmd.Name(), err)
		}
	}
}
