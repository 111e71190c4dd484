//go:build unix

package launch

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// fakeAgent is a program that greets like the agent, and exits. Its comment makes it large and easy to compress.
func fakeAgent() string {
	return "#!/bin/sh\necho " + agentGreeting + "\n#" + strings.Repeat("padding ", 10000) + "\n"
}

// scriptedHost runs remoteScript on this machine. It has read the script's first greeting.
type scriptedHost struct {
	remoteShell
	cmd   *exec.Cmd
	input io.Closer
	sent  strings.Builder
	facts []string
}

func startScript(t *testing.T, i *installer, home string) *scriptedHost {
	h := &scriptedHost{cmd: exec.CommandContext(t.Context(), "sh", "-c", i.script)}
	h.cmd.Env = []string{"HOME=" + home, "PATH=" + os.Getenv("PATH")}
	in, inErr := h.cmd.StdinPipe()
	out, outErr := h.cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, h.cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = h.cmd.Wait() })

	h.input, h.remoteShell = in, remoteShell{io.MultiWriter(in, &h.sent), bufio.NewReader(out), func() { _ = h.cmd.Process.Kill() }}
	var err error
	if h.facts, err = awaitGreeting(h.out, scriptGreeting, h.kill); err != nil {
		t.Fatal(err)
	}
	return h
}

// cacheOf lists the folders in the cache of a home.
func cacheOf(home string) []string {
	paths, _ := filepath.Glob(filepath.Join(home, ".cache/lockstep/programs/*")) // The pattern is well formed.
	return paths
}

func TestEachHomeGetsOneCompressedCopy(t *testing.T) {
	i := testInstaller(t, fakeAgent(), io.Discard, func() {})
	shared := filepath.Join(t.TempDir(), "shared home")
	hosts := []*scriptedHost{startScript(t, i, shared), startScript(t, i, shared), startScript(t, i, shared), startScript(t, i, t.TempDir())}
	// A fifth host has a home of its own, whose inode number happens to be the same.
	hosts = append(hosts, startScript(t, i, t.TempDir()))
	hosts[4].facts = hosts[0].facts

	var starting sync.WaitGroup
	for rank, h := range hosts {
		starting.Go(func() {
			if err := i.install(t.Context(), rank, h.facts[2], h.remoteShell); err != nil {
				t.Errorf("host %d: %v", rank, err)
			}
			fmt.Fprintln(h.in, "cached")
			if _, err := awaitGreeting(h.out, agentGreeting, h.kill); err != nil {
				t.Errorf("host %d has not started the program: %v", rank, err)
			}
		})
	}
	starting.Wait()

	copies := 0
	for rank, h := range hosts {
		copies += strings.Count(h.sent.String(), "copy ")
		if h.sent.Len() > len(fakeAgent())/10 {
			t.Errorf("host %d has received %d bytes for a program of %d", rank, h.sent.Len(), len(fakeAgent()))
		}
	}
	if copies != 3 {
		t.Errorf("three homes have received %d copies", copies)
	}
	if later := startScript(t, i, shared); !hasProgram(later.facts) {
		t.Errorf("a later launch does not find the program: %q", later.facts)
	}
}

// Two launches can copy to one home at the same time. The slower one must leave the other's program in place.
func TestCopyNeverReplacesAProgram(t *testing.T) {
	i, home := testInstaller(t, fakeAgent(), io.Discard, func() {}), t.TempDir()
	var files []os.FileInfo
	for _, h := range []*scriptedHost{startScript(t, i, home), startScript(t, i, home)} {
		if err := i.send(0, h.remoteShell); err != nil {
			t.Fatal(err)
		}
		cache := cacheOf(home)
		if len(cache) != 1 {
			t.Fatalf("the cache has %q", cache)
		}
		info, err := os.Stat(filepath.Join(cache[0], "lockstep"))
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, info)
	}
	if !os.SameFile(files[0], files[1]) {
		t.Error("the second copy has replaced the first")
	}
}

func TestInterruptedCopyLeavesNothing(t *testing.T) {
	i, home := testInstaller(t, fakeAgent(), io.Discard, func() {}), t.TempDir()
	program, _ := i.compressed()
	h := startScript(t, i, home)
	fmt.Fprintf(h.in, "copy %d\n%s", len(program), program[:len(program)-1])
	h.input.Close()

	if h.cmd.Wait() == nil {
		t.Error("the script has succeeded")
	}
	if cache := cacheOf(home); len(cache) > 0 {
		t.Errorf("the cache has %q", cache)
	}
}

func TestOnlyADeniedLoginIsNotRepeated(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte("#!/bin/sh\necho \"$FAILURE\" >&2; exit 255\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	host := sshHost{name: "b", installer: &installer{}, first: &first{log: newLog(io.Discard)}}

	for failure, denied := range map[string]bool{
		"anna@b: Permission denied (publickey,password).":                        true,
		"Received disconnect from b port 22:2: Too many authentication failures": true,
		"Host key verification failed.":                                          true,
		"ssh: connect to host b port 22: Connection refused":                     false,
		"ssh: connect to host b port 22: Permission denied":                      false,
		"System is booting up. Connection closed by b port 22":                   false,
	} {
		t.Setenv("FAILURE", failure)
		if _, err := host.connect(t.Context(), t.Context()); errors.Is(err, errLoginDenied) != denied {
			t.Errorf("%s: got %v, but denied should be %t", failure, err, denied)
		}
	}

	t.Setenv("FAILURE", "anna@b: Permission denied (publickey).")
	err := host.keepConnected(t.Context(), t.Context(), func(error) bool { return false })
	if err == nil || !strings.HasPrefix(err.Error(), "b: ssh could not log in") {
		t.Errorf("got %v, want an error that names the host", err)
	}
}
