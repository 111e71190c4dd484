package child

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// act is a task that does what its request says.
func act() Task[string, string] {
	return Task[string, string]{"act", func(ctx context.Context, request string) (string, error) {
		what, arg, _ := strings.Cut(request, " ")
		progress.Report(ctx, "reading "+what, 0, 0)
		switch what {
		case "error":
			return "", errors.New("a bad job")
		case "temp":
			return SharedTempDir(), nil
		case "panic":
			panic("boom")
		case "goroutine":
			go func() { panic("elsewhere") }()
		case "recursion":
			debug.SetMaxStack(1 << 20)
			return fmt.Sprint(recurse(0)), nil
		case "exit":
			os.Exit(3)
		case "grow":
			for all := []string{}; len(all) < 512; time.Sleep(time.Millisecond) {
				all = append(all, strings.Repeat("x", 1<<20))
				progress.Advance(ctx)
			}
			return "no limit", nil
		case "hold":
			held := strings.Repeat("x", 100<<20)
			_, err := Ask(ctx, nil)
			return held[:1], err
		case "ask":
			fmt.Println("noise")
			answer, err := Ask(ctx, []byte(arg))
			return string(answer), err
		case "advance":
			for range 60 {
				time.Sleep(100 * time.Millisecond)
				progress.Advance(ctx)
			}
			return "done", nil
		case "connect":
			conn, err := net.Dial("tcp", arg)
			if err != nil {
				return "", err
			}
			defer conn.Close()
			fmt.Fprintln(conn, os.TempDir())
		}
		time.Sleep(time.Hour)
		return "", nil
	}}
}

func recurse(n int) int {
	if n < 0 {
		return 0
	}
	return recurse(n+1) + 1
}

func TestMain(m *testing.M) {
	if Is() {
		fmt.Print("a banner")
		os.Exit(Serve(act()))
	}
	if request := os.Getenv("CHILD_TEST_PARENT"); request != "" {
		_, err := act().Call(context.Background(), runner(Config{}, time.Hour), request)
		panic(err)
	}
	os.Exit(m.Run())
}

func runner(conf Config, stall time.Duration) *Runner {
	conf.Program, _ = Program()
	return NewRunner(conf, stall)
}

func TestFailuresNameCauseAndActivity(t *testing.T) {
	t.Parallel()
	r := runner(Config{Memory: 128 << 20}, time.Minute)
	for request, want := range map[string]string{
		"error":     "a bad job",
		"panic":     "panic: boom, while reading panic",
		"goroutine": "panic: elsewhere, while reading goroutine",
		"recursion": "panic: stack overflow, while reading recursion",
		"grow":      "out of memory (the limit is 0.125 GiB), while reading grow",
	} {
		_, err := act().Call(t.Context(), r, request)
		if _, failed := errors.AsType[*Failure](err); err == nil || err.Error() != want || failed == (request == "error") {
			t.Errorf("%s: got %v, want %s", request, err, want)
		}
	}

	_, err := act().Call(t.Context(), r, "exit")
	if _, failed := errors.AsType[*Failure](err); !failed {
		t.Fatalf("exit: got %v, want a Failure", err)
	}
	for _, fact := range []string{"exit status 3", "out of memory", "while reading exit"} {
		if !strings.Contains(err.Error(), fact) {
			t.Errorf("exit: %q does not mention %q", err, fact)
		}
	}
}

func TestOnlyWorkWithoutProgressTimesOut(t *testing.T) {
	t.Parallel()
	const stall = 5 * time.Second
	r := runner(Config{}, stall)
	ctx, cancel := progress.WithStallTimeout(t.Context(), stall) // the caller's own must not fire first
	defer cancel()
	hung := make(chan error)
	go func() {
		_, err := act().Call(ctx, r, "hang")
		hung <- err
	}()
	if got, err := act().Call(t.Context(), r, "advance"); got != "done" {
		t.Errorf("work that advances: %v", err)
	}
	if f, ok := errors.AsType[*Failure](<-hung); !ok || !errors.Is(f.Cause, progress.ErrStalled) || f.Doing != "reading hang" {
		t.Errorf("work that hangs: %v", f)
	}
}

// Each of two children fits the limit, but not both.
func TestChildrenShareTheLimit(t *testing.T) {
	conf := Config{Memory: 200 << 20}
	if tier.Race() { // which shadows each byte with two more
		conf.Memory += 300 << 20
	}
	first := runner(conf, time.Minute)
	crowded := make(chan struct{})
	release := sync.OnceFunc(func() { close(crowded) })
	ctx := progress.With(t.Context(), func(doing string, _, _ int64) {
		if doing == waiting {
			release()
		}
	})
	ctx = WithAnswerer(ctx, func(ctx context.Context, _ []byte) ([]byte, error) {
		select {
		case <-crowded:
			return nil, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
	var both sync.WaitGroup
	for _, r := range []*Runner{first, first.Sibling()} {
		both.Go(func() {
			if got, err := act().Call(ctx, r, "hold"); got != "x" {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
	both.Wait()
}

func TestQuestionsReachTheCaller(t *testing.T) {
	ctx := WithAnswerer(t.Context(), func(_ context.Context, q []byte) ([]byte, error) { return append(q, '!'), nil })
	for _, r := range []*Runner{nil, runner(Config{}, time.Minute)} {
		if got, err := act().Call(ctx, r, "ask why"); got != "why!" {
			t.Errorf("got %q, %v", got, err)
		}
		if _, err := act().Call(t.Context(), r, "ask why"); err == nil {
			t.Error("a question without an answerer has no error")
		}
	}
}

// awaitChild accepts the connection of a child, and returns a function that waits for the child's end.
func awaitChild(t *testing.T, start func(request string)) (temp string, gone func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	start("connect " + l.Addr().String())
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	temp, _ = bufio.NewReader(conn).ReadString('\n')
	return strings.TrimSpace(temp), func() {
		defer conn.Close()
		_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := io.ReadAll(conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("the child still runs")
		}
	}
}

func TestCancelEndsAChildAndFreesItsSlot(t *testing.T) {
	r := runner(Config{Parallel: 1}, time.Hour)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	first := make(chan error, 1)
	temp, gone := awaitChild(t, func(request string) {
		go func() {
			_, err := act().Call(ctx, r, request)
			first <- err
		}()
	})
	second := progress.With(t.Context(), func(doing string, _, _ int64) {
		if doing == waiting {
			cancel()
		}
	})
	if _, err := act().Call(second, r, "error"); err == nil || err.Error() != "a bad job" || ctx.Err() == nil {
		t.Fatalf("the second call did not wait, or failed: %v", err)
	}
	if err := <-first; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	gone()
	if _, err := os.Stat(temp); err == nil {
		t.Errorf("%s is left", temp)
	}
}

func TestChildEndsWithItsParent(t *testing.T) {
	parent := exec.Command(os.Args[0])
	temp, gone := awaitChild(t, func(request string) {
		parent.Env = append(os.Environ(), "CHILD_TEST_PARENT="+request)
		if err := parent.Start(); err != nil {
			t.Fatal(err)
		}
	})
	_ = parent.Process.Kill()
	_ = parent.Wait()
	gone()
	if _, err := os.Stat(temp); err == nil {
		t.Errorf("%s is left", temp)
	}
}

func TestChildKnowsTheTempDirOfItsParent(t *testing.T) {
	got, err := act().Call(t.Context(), runner(Config{}, time.Hour), "temp")
	if want := filepath.Clean(SharedTempDir()); err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestMissingProgramIsNotTheRequestsFault(t *testing.T) {
	if _, err := act().Call(t.Context(), NewRunner(Config{Program: t.TempDir() + "/none"}, time.Minute), "error"); !errors.Is(err, ErrStart) {
		t.Errorf("got %v", err)
	}
}
