package localcluster

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// Process is one coordinator or worker.
type Process struct {
	// Name is "c1", "c2", … for coordinators, "w1", … for workers.
	Name string
	// Address is the host:port on which the process listens.
	Address string
	// Log is the path of the file that receives the process's output.
	Log string

	cmd    *exec.Cmd
	began  time.Time
	offset int64 // offset is the position in the log file at which this process's output begins.
	args   []string
	env    []string
	stdin  io.Closer     // Closing stdin makes the process stop.
	cancel func()        // cancel stops a node that runs as a goroutine. Such a node has no cmd and no stdin.
	done   chan struct{} // done is closed when the process has exited.
	exit   error         // exit describes how the process exited. It is set before done is closed.
}

// launch starts a process and a goroutine that waits for it.
func (c *Cluster) launch(name, address string, args, env []string) error {
	p := &Process{Name: name, Address: address, Log: filepath.Join(c.config.Dir, "logs", name+".log"), args: args, env: env, began: time.Now(), done: make(chan struct{})}
	args = slices.Concat(args, []string{"--until-eof", "--log-format", "text"}, c.config.settings(name))
	p.cmd = exec.Command(c.config.Program, args...)
	p.cmd.Env = slices.Concat(inherited(os.Environ()), secure.Environ(c.security), c.config.Env, env)
	p.cmd.SysProcAttr = ownGroup()
	log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("cannot open the log file of %s: %w", name, err)
	}
	defer log.Close() // The child process has its own descriptor for the file.
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.offset, _ = log.Seek(0, io.SeekEnd) // Ignore the error: at worst, an error message will quote older log lines.
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}

	// Start the process while holding the lock, so that a concurrent Stop cannot miss it.
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopping {
		return fmt.Errorf("cannot start %s, because the local cluster is stopping", name)
	}
	if err := p.cmd.Start(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	// A restarted process replaces its earlier entry.
	if i := slices.IndexFunc(c.processes, func(q *Process) bool { return q.Name == name }); i >= 0 {
		c.processes[i] = p
	} else {
		c.processes = append(c.processes, p)
	}
	go c.await(p)
	return nil
}

func (c Config) settings(process string) []string {
	if c.Settings == nil {
		return nil
	}
	return c.Settings(process)
}

// Restart waits until the named process has exited, and starts it again with the same arguments and data directory.
func (c *Cluster) Restart(name string) error {
	p := c.Process(name)
	if p == nil {
		return fmt.Errorf("the local cluster has no process named %s", name)
	}
	<-p.done
	return c.launch(name, p.Address, p.args, p.env)
}

// inherited returns the environment for a child process. It removes the LOCKSTEP_ variables, which the child would
// interpret as its own flags. It keeps the few that are meant for the nodes: the instruction set, the log level, the
// search path for base weights, the home in which private nodes keep their tokens, and the limits on preparing jobs.
// Those limits are LOCKSTEP_PREPARE_MEMORY, LOCKSTEP_PREPARE_TIMEOUT and LOCKSTEP_PREPARE_JOBS.
func inherited(env []string) []string {
	return slices.DeleteFunc(env, func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return strings.HasPrefix(name, "LOCKSTEP_") && name != "LOCKSTEP_ISA" && name != "LOCKSTEP_AMX" && name != "LOCKSTEP_LOG_LEVEL" &&
			name != delta.PathVariable && name != "LOCKSTEP_HOME" && !strings.HasPrefix(name, "LOCKSTEP_PREPARE_")
	})
}

// await waits until the process exits, and rotates its log file in the meantime.
func (c *Cluster) await(p *Process) {
	ctx, stop := context.WithCancel(context.Background())
	var rotating sync.WaitGroup
	rotating.Go(func() { keepRotated(ctx, p.Log, maxLog) })
	err := p.cmd.Wait()
	stop()
	rotating.Wait()
	c.ended(p, p.exitError(err))
}

// ended marks a process as exited. Unless the cluster is stopping, it also reports the exit on the Exits channel.
func (c *Cluster) ended(p *Process, exit error) {
	p.exit = exit
	close(p.done)
	c.mu.Lock()
	stopping := c.stopping
	c.mu.Unlock()
	if !stopping {
		select {
		case c.exits <- exit:
		default: // The channel is full because nobody reads it. The process's log still has the reason for the exit.
		}
	}
}

// exitError describes how the process ended, given the result of Wait. It includes
// the end of the log, which explains the exit unless a signal killed the process.
func (p *Process) exitError(err error) error {
	switch code := p.cmd.ProcessState.ExitCode(); {
	case err == nil:
		return fmt.Errorf("%s stopped unexpectedly: exit status 0", p.Name)
	case code < 0:
		return fmt.Errorf("%s stopped unexpectedly: %w", p.Name, err)
	}
	return fmt.Errorf("%s stopped unexpectedly: %w%s", p.Name, err, tail(p.Log, p.offset))
}

// Pid returns the process id.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Done returns a channel that is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Kill ends the process at once, as kill -9 does, and waits until it is gone.
func (p *Process) Kill() error {
	err := p.cmd.Process.Kill()
	<-p.done
	return err
}

// stop closes the standard input of the process, and kills it if it has not ended
// after the grace period.
func (p *Process) stop(grace time.Duration) error {
	if p.cancel != nil {
		p.cancel()
		<-p.done
	}
	select {
	case <-p.done:
		return nil
	default:
	}
	if err := p.stdin.Close(); err != nil {
		return fmt.Errorf("cannot stop %s: %w", p.Name, err)
	}
	select {
	case <-p.done:
		return nil
	case <-time.After(grace):
		if err := p.Kill(); err != nil {
			return fmt.Errorf("%s did not stop within %s, and killing it failed: %w", p.Name, grace, err)
		}
		return nil
	}
}

// tail returns the last lines of a log file, indented for appending to an error message. It ignores everything before
// the given offset.
func tail(path string, offset int64) string {
	const lines, most = 5, 4096
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	size, _ := f.Seek(0, io.SeekEnd) // Ignore the error: if seeking fails, the read below fails too.
	if offset > size {               // The log has been rotated, so the offset no longer applies.
		offset = 0
	}
	text, err := io.ReadAll(io.NewSectionReader(f, max(offset, size-most), most))
	text = bytes.TrimSpace(text)
	if err != nil || len(text) == 0 {
		return ""
	}
	all := bytes.Split(text, []byte("\n"))
	return "\n  " + string(bytes.Join(all[max(0, len(all)-lines):], []byte("\n  ")))
}
