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

// QueueOutput keeps this process from waiting for its standard output and error, and from dying when nobody reads them.
// Call it before the command runs, and flush before the process exits.
func QueueOutput(root *cobra.Command) (flush func()) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // children would inherit signal.Ignore

	stdout, stderr := logqueue.New(os.Stdout), logqueue.New(os.Stderr)
	root.SetErr(stderr)
	if sameFile(os.Stdout, os.Stderr) {
		root.SetOut(stderr) // one queue keeps the lines in order
	} else {
		root.SetOut(stdout)
	}

	// net/http and gRPC log by themselves. Whoever debugs gRPC keeps its own logger.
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

// queuedCore is a core that writes to a queue, and tells metrics.DroppedLines what that has dropped.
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

// dropNotice formats the notice about dropped lines like the other entries of a log.
func dropNotice(encoder zapcore.Encoder) func(lines int64) []byte {
	return func(lines int64) []byte {
		entry := zapcore.Entry{Level: zap.WarnLevel, Time: time.Now(), Message: "lines were dropped, because this log was blocked"}
		text, err := encoder.EncodeEntry(entry, []zap.Field{zap.Int64("lines", lines)})
		if err != nil {
			return nil
		}
		return text.Bytes()
	}
}
