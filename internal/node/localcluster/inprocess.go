package localcluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/lockstep-ml/lockstep/pkg/coordinator"
	"github.com/lockstep-ml/lockstep/pkg/worker"
)

// inProcessTTL is the heartbeat timeout for workers that run as goroutines. It is long because the host program may
// keep all cores busy. A long timeout is safe here: the workers share a process with the coordinator, so they cannot
// crash while it keeps running.
const inProcessTTL = time.Minute

// startInProcess runs one coordinator and the workers as goroutines.
func (c *Cluster) startInProcess(ctx context.Context) error {
	conf := c.config
	err := c.spawn("c1", func(ctx context.Context, l net.Listener, dir string) error {
		return coordinator.Run(ctx, coordinator.Config{ID: "c1", Listener: l, Security: c.security, DataDir: dir, Kinds: conf.Kinds,
			DataCache: conf.DataCache, Threads: conf.DecoderThreads(), WorkerTTL: inProcessTTL, BaseInPlace: conf.BaseInPlace})
	})
	if err != nil {
		return err
	}
	c.addresses = []string{c.Process("c1").Address}
	for i := range conf.Workers {
		name := fmt.Sprintf("w%d", i+1)
		err := c.spawn(name, func(ctx context.Context, l net.Listener, dir string) error {
			return worker.Run(ctx, worker.Config{ID: name, Listener: l, Secure: c.security, Listen: l.Addr().String(), DataDir: dir, Kinds: conf.Kinds,
				Coordinators: c.addresses, DataCache: conf.DataCache, Threads: conf.workerThreads(), Log: errorLog(conf.Log, name),
				// Do not wait for the current step at shutdown, because nothing resumes from it.
				StopTimeout: time.Millisecond})
		})
		if err != nil {
			return err
		}
	}
	return c.WaitReady(ctx, conf.Workers)
}

// spawn runs a coordinator or worker in a goroutine, listening on a free loopback port.
func (c *Cluster) spawn(name string, run func(ctx context.Context, l net.Listener, dir string) error) error {
	l, err := net.Listen("tcp", loopback(0))
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	// Use an independent context, so that Stop can shut down the workers before the coordinator.
	ctx, cancel := context.WithCancel(context.Background())
	p := &Process{Name: name, Address: l.Addr().String(), cancel: cancel, done: make(chan struct{})}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.processes = append(c.processes, p)
	go func() {
		defer cancel()
		err := run(ctx, l, filepath.Join(c.config.Dir, name))
		_ = l.Close() // Ignore the error: the node has already closed the listener, unless it failed to start.
		c.ended(p, fmt.Errorf("%s stopped unexpectedly: %w", name, err))
	}()
	return nil
}

// errorLog returns a logger that writes only errors, such as the stack of a panic in a user's layer.
func errorLog(out io.Writer, node string) *zap.Logger {
	if out == nil {
		return nil
	}
	encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{NameKey: "node", MessageKey: "message"})
	return zap.New(zapcore.NewCore(encoder, zapcore.AddSync(out), zapcore.ErrorLevel)).Named(node)
}
