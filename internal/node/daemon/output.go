package daemon

import (
	"io"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"google.golang.org/grpc/grpclog"

	"github.com/lockstep-ml/lockstep/internal/base/logqueue"
)

// QueueOutput routes the command's standard output and standard error through queues. A slow reader then cannot block
// the process, and a closed pipe cannot kill it with SIGPIPE. Call QueueOutput before the command runs, and call flush
// before the process exits.
func QueueOutput(root *cobra.Command) (flush func()) {
	// Catch SIGPIPE instead of using signal.Ignore, which child processes would inherit.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

	stdout, stderr := logqueue.New(os.Stdout), logqueue.New(os.Stderr)
	root.SetErr(stderr)
	if sameFile(os.Stdout, os.Stderr) {
		root.SetOut(stderr) // Both streams go to the same file, so share one queue to keep their lines in order.
	} else {
		root.SetOut(stdout)
	}

	// net/http and gRPC write their own logs, so redirect those to the queue too. Leave the gRPC logger alone if the
	// user has configured it for debugging.
	log.SetOutput(stderr)
	if os.Getenv("GRPC_GO_LOG_SEVERITY_LEVEL") == "" {
		grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, stderr))
	}

	return func() {
		stdout.Flush()
		stderr.Flush()
	}
}

func sameFile(a, b *os.File) bool {
	first, err := a.Stat()
	if err != nil {
		return false
	}
	second, err := b.Stat()
	return err == nil && os.SameFile(first, second)
}

// queuedCore is a zap core that writes to a log queue. It exposes the number of lines that the queue has dropped, for
// metrics.DroppedLines.
type queuedCore struct {
	zapcore.Core
	queue *logqueue.Writer
}

// With implements [zapcore.Core].
func (c queuedCore) With(fields []zap.Field) zapcore.Core {
	return queuedCore{c.Core.With(fields), c.queue}
}

// Dropped returns the number of lines that were lost.
func (c queuedCore) Dropped() int64 { return c.queue.Dropped() }

// dropNotice returns a function that formats the warning about dropped log lines. It uses the log's own encoder, so
// that the warning looks like any other entry.
func dropNotice(encoder zapcore.Encoder) func(lines int64) []byte {
	return func(lines int64) []byte {
		entry := zapcore.Entry{Level: zap.WarnLevel, Time: time.Now(), Message: "some log lines were dropped, because the log's output was not being read fast enough"}
		text, err := encoder.EncodeEntry(entry, []zap.Field{zap.Int64("lines", lines)})
		if err != nil {
			return nil
		}
		return text.Bytes()
	}
}
