package child

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
)

const (
	// argument is the first command-line argument of a child process, and identifies it as a child. The second
	// argument, if present, is the child's temporary directory.
	argument = "--lockstep-child"
	// memoryInterval is the time between two measurements of the child's memory.
	memoryInterval = 5 * time.Millisecond
	// residentInterval is the time between two measurements of the child's resident set size, which takes far longer to
	// read than the Go runtime's memory statistics.
	residentInterval = 50 * time.Millisecond
	// reportInterval is the minimum time between two progress reports to the parent that describe the same activity.
	reportInterval = 50 * time.Millisecond
	// maxResult is the maximum size of a result in bytes. It is limited because the parent must hold the result in
	// memory.
	maxResult = 256 << 20
)

// greeting returns the line that a child prints before its first message. It lets the parent check that both run the
// same version.
func greeting() string { return fmt.Sprintln(argument, buildinfo.Version(), buildinfo.Protocol) }

// Is reports whether this process was started by a Runner.
func Is() bool { return len(os.Args) > 1 && os.Args[1] == argument }

// Handler is implemented by every Task, whatever its request and result types.
type Handler interface {
	name() string
	handle(ctx context.Context, request []byte) ([]byte, error)
}

func (t Task[Request, Result]) name() string { return t.Name }

func (t Task[Request, Result]) handle(ctx context.Context, body []byte) (_ []byte, err error) {
	defer panics.Catch(&err)
	var request Request
	if err := decode(body, &request); err != nil {
		return nil, err
	}
	result, err := t.Do(ctx, request)
	if err != nil {
		return nil, err
	}
	body, err = encode(result)
	if len(body) > maxResult {
		return nil, fmt.Errorf("a lockstep helper process produced a result of %d MiB, which is over the limit of %d MiB",
			len(body)>>20, maxResult>>20)
	}
	return body, err
}

// Serve runs the task that the parent asks for, and returns the exit code of the process.
func Serve(tasks ...Handler) int {
	// Ignore signals, because the parent decides when a child ends.
	signal.Ignore(os.Interrupt, syscall.SIGTERM, syscall.SIGPIPE)
	// Ask the kernel to kill this process first when memory runs out. The write fails on systems other than Linux.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0o600)
	fmt.Print(greeting())
	s := &server{out: newSender(os.Stdout)}
	os.Stdout = os.Stderr // Keep anything that a task prints out of the message stream.
	in := newReceiver(bufio.NewReader(os.Stdin))
	request, err := in.receive()
	if err != nil {
		exit()
	}

	// In the background, receive the parent's answers, enforce the memory limit, and keep the garbage small.
	go s.listen(in)
	go s.watchMemory(request.Memory)
	ctx := WithAnswerer(progress.With(context.Background(), s.report), s.ask)
	go machine.LimitHeap(ctx, 100)

	// Run the requested task, and send its result or its panic as the last message.
	var body []byte
	err = fmt.Errorf("a lockstep helper process does not support the operation %q. "+
		"The lockstep executable may have been replaced while it was running; restart lockstep", request.Text)
	for _, t := range tasks {
		if t.name() == request.Text {
			body, err = t.handle(ctx, request.Body)
		}
	}
	if p, ok := errors.AsType[*panics.Error](err); ok {
		s.out.send(message{Kind: kindPanic, Text: fmt.Sprintf("%.1000v", p.Value), Body: p.Stack})
	} else {
		s.out.send(message{Kind: kindResult, Body: body}.withError(err))
	}
	return 0
}

// exit ends a child whose parent is gone.
func exit() {
	if hasOwnTempDir() {
		_ = os.RemoveAll(os.Args[2]) // There is no parent left to report an error to.
	}
	os.Exit(1)
}

// hasOwnTempDir reports whether this process is a child whose parent has made a temporary directory for it.
func hasOwnTempDir() bool {
	return len(os.Args) > 2 && os.Args[1] == argument && os.Args[2] == os.TempDir()
}

// SharedTempDir is like os.TempDir, but returns the same directory in a child as in its parent.
func SharedTempDir() string {
	if hasOwnTempDir() {
		return filepath.Dir(os.TempDir())
	}
	return os.TempDir()
}

// server holds the child process's state for communicating with its parent over standard input and output.
type server struct {
	out       *sender
	lastID    atomic.Int64
	questions sync.Map // maps the ID of a pending question to the chan message that receives its answer

	mu       sync.Mutex
	doing    string
	reported time.Time // when the last progress report with a description of the activity was sent
	advanced time.Time // when the last progress report without a description was sent
}

// listen passes the parent's answers to the goroutines that wait for them. It exits the process when the parent is
// gone.
func (s *server) listen(in receiver) {
	for {
		m, err := in.receive()
		if err != nil {
			exit()
		}
		if asker, ok := s.questions.Load(m.ID); ok {
			asker.(chan message) <- m
		}
	}
}

func (s *server) ask(ctx context.Context, question []byte) ([]byte, error) {
	id, answer := s.lastID.Add(1), make(chan message, 1)
	s.questions.Store(id, answer)
	defer s.questions.Delete(id)
	s.out.send(message{Kind: kindQuestion, ID: id, Body: question})
	select {
	case m := <-answer:
		return m.outcome()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// report sends a progress report to the parent. Repeated reports are rate-limited, but a new activity is sent at once,
// so that the parent can report it if the child then crashes.
func (s *server) report(doing string, done, total int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := &s.advanced
	if doing != "" {
		last = &s.reported
	}
	if (doing == "" || doing == s.doing) && time.Since(*last) < reportInterval {
		return
	}
	s.doing, *last = cmp.Or(doing, s.doing), time.Now()
	s.out.send(message{Kind: kindReport, Text: doing, Done: done, Total: total})
}

// watchMemory exits the process when it exceeds the memory limit, and reports its usage to the parent. It takes the
// larger of two measurements. The Go runtime's count includes an allocation before its pages are touched, while the
// resident set size includes memory that was allocated outside Go.
func (s *server) watchMemory(limit int64) {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	changed := make(chan int64)
	go func() {
		for bytes := range changed {
			s.out.send(message{Kind: kindMemory, Memory: bytes})
		}
	}()
	var told, resident int64
	var read time.Time
	for now := range time.Tick(memoryInterval) {
		if now.Sub(read) >= residentInterval {
			resident, read = machine.Used(), now
		}
		metrics.Read(samples)
		used := max(int64(samples[0].Value.Uint64()-samples[1].Value.Uint64()), resident)
		if used > limit {
			// Write to standard error, because the message pipe may be busy.
			fmt.Fprintln(os.Stderr, "\nfatal error: out of memory")
			os.Exit(2)
		}
		if used>>20 != told>>20 {
			select {
			case changed <- used:
				told = used
			default:
			}
		}
	}
}
