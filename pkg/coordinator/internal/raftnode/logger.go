package raftnode

import (
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// While another coordinator is down, Raft logs the same messages several times per second. At most raftRepeats
// identical messages are logged per raftInterval.
const (
	raftRepeats  = 3
	raftInterval = 10 * time.Minute
)

// raftLogger adapts log to the logger interface that Raft needs, and leaves out repeated messages.
func raftLogger(log *zap.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Info, Output: io.Discard})
	l.RegisterSink(zapSink{log.Named("raft").WithOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		return zapcore.NewSamplerWithOptions(core, raftInterval, raftRepeats, 0)
	}))})
	return l
}

// peerOf extracts the peer's id from the arguments of a Raft log message, with a leading space. It is appended to the
// message, so that messages about different peers are rate-limited separately.
func peerOf(args []any) string {
	for i := 0; i+1 < len(args); i += 2 {
		switch args[i] {
		case "peer", "target", "server-id":
			if s, ok := args[i+1].(raft.Server); ok {
				return " " + string(s.ID)
			}
			return " " + fmt.Sprint(args[i+1])
		}
	}
	return ""
}

// zapSink writes hclog messages to a zap logger. It implements hclog.SinkAdapter.
type zapSink struct{ log *zap.Logger }

func (s zapSink) Accept(_ string, level hclog.Level, message string, args ...any) {
	to := zapcore.DebugLevel
	switch level {
	case hclog.Info:
		to = zapcore.InfoLevel
	case hclog.Warn:
		to = zapcore.WarnLevel
	case hclog.Error:
		to = zapcore.ErrorLevel
	}
	entry := s.log.Check(to, message+peerOf(args))
	if entry == nil {
		return
	}
	fields := make([]zap.Field, 0, len(args)/2)
	for i := 0; i+1 < len(args); i += 2 {
		if f, ok := args[i+1].(hclog.Format); ok && len(f) > 0 {
			args[i+1] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
		fields = append(fields, zap.Any(fmt.Sprint(args[i]), args[i+1]))
	}
	entry.Write(fields...)
}
