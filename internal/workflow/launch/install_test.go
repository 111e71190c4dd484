package launch

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// testInstaller returns an installer for a program with the given content.
func testInstaller(t testing.TB, program string, out io.Writer, advanced func()) *installer {
	path := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(path, []byte(program), 0o700); err != nil {
		t.Fatal(err)
	}
	i, err := newInstaller(path, out, advanced)
	if err != nil {
		t.Fatal(err)
	}
	return i
}

// slowHost imitates a host that unpacks one byte of a program every 30 seconds, until it has reached the limit.
func slowHost(size, limit int) remoteShell {
	out, printing := io.Pipe()
	go func() {
		fmt.Fprintln(printing, scriptGreeting, "Linux x86_64 7")
		for tick := 1; min(tick, limit) < size; tick++ {
			time.Sleep(30 * time.Second)
			if _, err := fmt.Fprintln(printing, scriptGreeting, min(tick, limit)); err != nil {
				return
			}
		}
		fmt.Fprintln(printing, scriptGreeting, "Linux x86_64 cached")
	}()
	return remoteShell{io.Discard, bufio.NewReader(out), func() { out.Close() }}
}

func TestCopyTimesOutOnlyIfItStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r roster
		var progress strings.Builder
		i := testInstaller(t, strings.Repeat("x", 200), &progress, r.noteCopying)

		if err := i.install(t.Context(), 0, "7", slowHost(200, 200)); err != nil {
			t.Errorf("a copy that advances for 100 minutes: %v", err)
		}
		if !r.isCopying() {
			t.Error("the launch does not wait for a host that has just received the program")
		}
		if !strings.Contains(progress.String(), ": 100 bytes of 200 bytes") {
			t.Errorf("the progress is missing:\n%s", &progress)
		}

		// The second connection gets no further than the first, so it must not delay the launch.
		for range 2 {
			if err := i.install(t.Context(), 1, "7", slowHost(200, 10)); !errors.Is(err, errCopyInterrupted) {
				t.Errorf("a copy that stalls: %v", err)
			}
		}
		if waited := time.Since(r.copyAdvanced); waited < 5*time.Minute {
			t.Errorf("the copy counts as having advanced %s ago", waited)
		}
		time.Sleep(time.Minute) // Let the host notice that its connection is cut.
	})
}

func TestRunningProgramStaysInTheCache(t *testing.T) {
	for folder, wantTouched := range map[string]bool{"lockstep/programs/digest": true, "local/bin": false} {
		synctest.Test(t, func(t *testing.T) {
			program, began := filepath.Join(t.TempDir(), folder, "lockstep"), time.Now()
			if err := errors.Join(os.MkdirAll(filepath.Dir(program), 0o700), os.WriteFile(program, nil, 0o700), os.Chtimes(program, began, began)); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 40*24*time.Hour)
			defer cancel()
			keepCached(ctx, program)
			<-ctx.Done()

			info, err := os.Stat(program)
			if err != nil {
				t.Fatal(err)
			}
			if age := time.Since(info.ModTime()); (age < 48*time.Hour) != wantTouched {
				t.Errorf("after 40 days, the program in %s is %s old", folder, age)
			}
		})
	}
}
