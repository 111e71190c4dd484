package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/logtail"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// These are the names of a postmortem's files in the data directory.
const (
	crashFile   = "last-crash" // the Go runtime's crash report; empty unless the process has crashed
	lastLogFile = "last-log"   // the end of the worker's log
	lastJobFile = "last-job"   // the key of the job to which the worker is assigned; empty if it is free
)

const (
	// postmortemBytes limits both the crash report and the log lines that a worker takes over from its previous
	// process. Together they fill only a part of its recent log, so the next lines do not push them out at once.
	postmortemBytes = logtail.Size / 8
	// saveLogEvery is how often the end of the log is written to the disk, if it has changed.
	saveLogEvery = 250 * time.Millisecond
)

// postmortem lets a worker explain why its previous process died.
//
// To the leader, a crash looks like a broken link, and users usually cannot log into the machine. The worker therefore
// keeps its crash report, its last log lines and its current job in files, and deletes them when it stops in an orderly
// way. A process that finds these files reports them.
//
// The files only help with diagnosis, so a worker that cannot write them still trains. A nil postmortem does nothing.
type postmortem struct {
	id     string // the worker's id
	dir    string
	recent *logtail.Buffer
	log    *zap.Logger

	// previous holds the files that the previous process left behind, by name, and outbox holds the report about them.
	// Both are nil if there was nothing to report.
	previous map[string][]byte
	outbox   *session.Outbox
}

// report sends the leader what the previous process has left behind. The details go into the worker's recent log,
// which only administrators can read. The job that was interrupted gets a note with the cause.
func (p *postmortem) report(outbox *session.Outbox) {
	crash, err := os.ReadFile(filepath.Join(p.dir, crashFile))
	if err != nil {
		return // The previous process stopped in an orderly way, or there was none.
	}
	// Ignore the errors: the process may have died before it wrote these files.
	lines, _ := os.ReadFile(filepath.Join(p.dir, lastLogFile))
	job, _ := os.ReadFile(filepath.Join(p.dir, lastJobFile))

	// Keep the beginning of the crash report, which has the cause and the stack of the goroutine that failed.
	crash = crash[:min(len(crash), postmortemBytes)]
	p.previous, p.outbox = map[string][]byte{crashFile: crash, lastLogFile: lines, lastJobFile: job}, outbox
	cause := causeOfDeath(crash)
	fmt.Fprintf(p.recent, "%s\n", bytes.TrimSpace(append(lines, crash...)))
	p.log.Warn("this worker's previous process " + cause)

	if len(job) > 0 {
		message := "this worker is back; its previous process " + cause + "; administrators can read more with `lockstep logs --node " + p.id + "`"
		outbox.Note(&pb.ConnectRequest{Message: &pb.ConnectRequest_Note{Note: &pb.Note{JobId: string(bytes.ToValidUTF8(job, nil)), Message: message}}})
	}
}

// runtimeCause matches the lines of a crash report that the Go runtime words itself, such as "SIGILL: illegal
// instruction". It stops before any values, such as the index that was out of range.
var runtimeCause = regexp.MustCompile(`\A\s*(SIG[A-Z]+: [a-z -]+|Exception 0x[0-9a-f]+|panic: runtime error: [a-z ]*[a-z])`)

// causeOfDeath summarizes a crash report for a job's log. Every user can read that log, so the summary never includes
// the message of a panic, which might quote somebody's data.
func causeOfDeath(crash []byte) string {
	switch known := runtimeCause.FindSubmatch(crash); {
	case len(crash) == 0:
		return "ended without a crash report, so it was killed or its machine went down (the kernel kills processes when memory runs out)"
	case known != nil:
		return "crashed with " + string(known[1])
	case bytes.HasPrefix(crash, []byte("panic: ")):
		return "crashed with a panic"
	}
	return "crashed with a fatal error of the Go runtime, such as a failed allocation"
}

// start begins to record this process. The returned function stops that, and deletes the files.
func (p *postmortem) start(ctx context.Context) (stop func()) {
	p.setJob("")
	f, err := os.OpenFile(filepath.Join(p.dir, crashFile), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err == nil {
		err = errors.Join(debug.SetCrashOutput(f, debug.CrashOptions{}), f.Close())
	}
	if err != nil {
		p.log.Warn("could not set up the crash report file, so a crash of this worker will leave no report", zap.Error(err))
	}

	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var saving sync.WaitGroup
	saving.Go(func() { p.saveLog(ctx) })
	return func() {
		cancel()
		saving.Wait()
		_ = debug.SetCrashOutput(nil, debug.CrashOptions{}) // This cannot fail without a file.
		for _, name := range []string{crashFile, lastLogFile, lastJobFile} {
			_ = os.Remove(filepath.Join(p.dir, name)) // Ignore the error: the file may never have been written.
		}

		// If this process never reached a leader, for example because its port was in use, leave the report to the next.
		if p.outbox != nil && !p.outbox.Begun() {
			for name, content := range p.previous {
				p.write(name, content)
			}
		}
	}
}

// saveLog copies the end of the log to the disk until ctx is done. The logger does not write the file itself, because
// logging must not block on a disk that hangs.
func (p *postmortem) saveLog(ctx context.Context) {
	var saved int64
	for ctxtime.Sleep(ctx, saveLogEvery) == nil {
		if added, _ := p.recent.From(saved, 1); len(added) > 0 {
			var text []byte
			text, saved = p.recent.From(0, logtail.Size)
			p.write(lastLogFile, logtail.Last(text, postmortemBytes))
		}
	}
}

// setJob records the job that a crash would interrupt. An empty key means that the worker is free.
func (p *postmortem) setJob(key string) {
	if p != nil {
		p.write(lastJobFile, []byte(key))
	}
}

func (p *postmortem) write(name string, content []byte) {
	// Ignore the error: the worker already reports a full or broken disk when it saves a checkpoint.
	_ = os.WriteFile(filepath.Join(p.dir, name), content, 0o600)
}
