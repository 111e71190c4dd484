// Package daemon provides the commands that run a node, which is a coordinator or a worker. They serve both as the
// programs cmd/coordinator and cmd/worker and as subcommands of cmd/lockstep, so that one binary can start a whole
// cluster.
//
// A node runs until it gets SIGINT or SIGTERM. With --until-eof it also stops when its standard input is closed (see
// internal/node/localcluster). It logs to standard error, as JSON for machines or as text for people. Logging never
// blocks the node (see [QueueOutput]).
package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/spf13/pflag"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/lockstep-ml/lockstep/internal/base/logqueue"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

func addDataCacheFlag(f *pflag.FlagSet, dir *string) {
	f.StringVar(dir, "data-cache", "", "directory for prepared datasets, such as decoded images, up to 32 GiB; nodes that share it prepare a dataset only once")
}

// common holds the settings that coordinators and workers share.
type common struct {
	logLevel  string
	logFormat string
	untilEOF  bool
	privacy
	// defaultDir is the data directory that was chosen automatically. It is empty if the user set --data-dir.
	defaultDir string
	// before, if not nil, is called before the node starts. It may change the node's TLS settings.
	before func(context.Context, *zap.Logger) error
}

func (c *common) addFlags(f *pflag.FlagSet) {
	f.StringVar(&c.logLevel, "log-level", "info", "minimum log level: debug, info, warn or error")
	f.StringVar(&c.logFormat, "log-format", "auto", "json, text, or auto: text if standard error is a terminal")
	c.privacy.addFlags(f)
	f.BoolVar(&c.untilEOF, "until-eof", false, "stop when standard input ends")
}

// logger creates the logger that the flags describe.
func (c *common) logger(out io.Writer) (*zap.Logger, error) {
	level, err := zapcore.ParseLevel(c.logLevel)
	if err != nil {
		return nil, fmt.Errorf("--log-level %q: expected debug, info, warn or error", c.logLevel)
	}
	conf := zap.NewProductionEncoderConfig()
	conf.EncodeTime = zapcore.RFC3339NanoTimeEncoder
	conf.EncodeDuration = zapcore.StringDurationEncoder
	var encoder zapcore.Encoder
	switch text := display.IsTerminal(out); {
	case c.logFormat == "text" || c.logFormat == "auto" && text:
		conf.EncodeTime = zapcore.TimeEncoderOfLayout("2006-01-02 15:04:05.000")
		encoder, out = zapcore.NewConsoleEncoder(conf), display.EscapingLines(out)
	case c.logFormat == "json" || c.logFormat == "auto":
		encoder = zapcore.NewJSONEncoder(conf)
	default:
		return nil, fmt.Errorf("--log-format %q: expected json, text or auto", c.logFormat)
	}

	core := zapcore.NewCore(encoder, zapcore.Lock(zapcore.AddSync(out)), level)
	if queue, ok := display.Raw(out).(*logqueue.Writer); ok {
		queue.SetNotice(dropNotice(encoder))
		core = queuedCore{core, queue}
	}
	return zap.New(core), nil
}

// run creates the logger and runs a node until ctx is done or, with --until-eof, until standard input
// is closed. While the node runs, background goroutines limit the Go heap and warn when the node's certificate is about
// to expire.
func (c *common) run(ctx context.Context, out io.Writer, security *secure.Config, node func(context.Context, *zap.Logger) error) error {
	log, err := c.logger(display.Raw(out))
	if err != nil {
		return err
	}
	if c.defaultDir != "" {
		log.Info("keeping data in the default directory; --data-dir names another", zap.String("dir", c.defaultDir))
	}

	if c.untilEOF {
		var cancel context.CancelFunc
		ctx, cancel = localcluster.UntilEOF(ctx, os.Stdin)
		defer cancel()
	}
	if c.before != nil {
		if err := c.before(ctx, log); err != nil {
			return unlessStopped(ctx, err)
		}
	}
	running, stop := context.WithCancel(ctx)
	var background sync.WaitGroup
	background.Go(func() { machine.LimitHeap(running, 100) })
	background.Go(func() {
		security.Announce(running, func(problem string) { log.Warn(problem, zap.String("file", security.Cert)) })
	})
	defer background.Wait()
	defer stop()
	return unlessStopped(ctx, node(ctx, log))
}

// unlessStopped returns nil if err only reports the cancellation of ctx, which is a requested shutdown. Otherwise it
// returns err.
func unlessStopped(ctx context.Context, err error) error {
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
